services:
  store:
    image: redis:7.4
    command: redis-server --requirepass example-only-pass
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 1s
      retries: 2
