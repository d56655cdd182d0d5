services:
  web:
    image: ${IMAGE:?name the image}
    command: echo 5$ ${open
