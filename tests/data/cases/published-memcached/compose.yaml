services:
  store:
    image: memcached:1.6
    command: memcached -m 64
    ports: ["11211:11211"]
