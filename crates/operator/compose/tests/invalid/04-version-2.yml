version: "2.4"
services:
  web: {image: x}
