services:
  store:
    image: redis:7.4
    command: redis-server --requirepass example-only-pass
    ports: ["6379:6379"]
