services:
  store:
    image: redis:7.4
    command: sh -c 'exec redis-server /etc/redis.conf --requirepass "$$REDIS_PASSWORD"'
    volumes: ["./redis.conf:/etc/redis.conf"]
    environment:
      REDIS_PASSWORD: example-only-pass
