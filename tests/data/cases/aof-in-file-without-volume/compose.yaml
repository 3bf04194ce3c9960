services:
  redis:
    image: redis:8.2
    restart: always
    command: redis-server /etc/redis/redis.conf
    volumes: ["./redis.conf:/etc/redis/redis.conf:ro"]
