services:
  cache:
    image: valkey/valkey:8.1
