services:
  store:
    image: memcached:1.6
    command: memcached -m 256
    mem_limit: 64m
    memswap_limit: 64m
    ports: ["127.0.0.1:11211:11211"]
