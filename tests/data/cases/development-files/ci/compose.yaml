services:
  queue:
    image: redis:8.2
    command: redis-server --loglevel debug
    ports: ["6379:6379"]
