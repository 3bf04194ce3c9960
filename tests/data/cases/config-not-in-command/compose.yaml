services:
  store:
    image: redis:7.4
    volumes: ["./redis.conf:/etc/redis/redis.conf"]
