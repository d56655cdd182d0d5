services:
  web:
    image: nginx
    enviroment:
      A: 1
