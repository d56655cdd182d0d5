services:
  a: {image: x, healthcheck: {test: [curl, x]}}
  b: {image: x, healthcheck: {test: x, disable: true}}
  c: {image: x, healthcheck: {retry: 3}}
