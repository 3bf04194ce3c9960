services:
  redis:
    image: redis:8.2
    command: redis-server --bind 127.0.0.1 --unixsocket /tmp/redis.sock --requirepass example-only-pass
    ports: ["6379:6379"]
