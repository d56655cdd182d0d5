services:
  web: {image: x}
  web: {image: y}
