services:
  store:
    image: memcached:1.6
    command: memcached -m 64
