services:
  store:
    image: memcached:1.6
    command: memcached -d -m 64
    ports: ["127.0.0.1:11211:11211"]
