services:
  "a b": {image: x}
  a-very-long-name-of-a-service-that-docker-would-not-take-any-more: {image: x}
