app:
  image: redis:7.2.4
