audience: images
