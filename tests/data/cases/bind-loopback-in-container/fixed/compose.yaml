services:
  store:
    image: redis:7.4
    command: redis-server /etc/redis.conf
    volumes: ["./redis.conf:/etc/redis.conf"]
    ports: ["127.0.0.1:6379:6379"]
