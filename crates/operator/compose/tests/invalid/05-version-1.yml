web:
  image: nginx
