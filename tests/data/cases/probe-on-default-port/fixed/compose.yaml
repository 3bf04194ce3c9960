services:
  store:
    image: redis:7.4
    command: redis-server --port 6380
    healthcheck:
      test: [CMD, redis-cli, -p, "6380", ping]
      interval: 1s
      retries: 2
