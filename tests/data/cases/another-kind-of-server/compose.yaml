services:
  kv:
    image: memcached:1.6
