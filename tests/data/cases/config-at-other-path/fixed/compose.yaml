services:
  store:
    image: redis:7.4
    command: redis-server /etc/redis.conf
    volumes: ["./redis.conf:/etc/redis.conf"]
