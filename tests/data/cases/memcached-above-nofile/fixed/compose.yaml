services:
  store:
    image: memcached:1.6
    command: memcached -c 2048
    ports: ["127.0.0.1:11211:11211"]
    ulimits:
      nofile: 2048
