services:
  store:
    image: redis:7.4
    command: redis-server --requirepass example-only-pass
    environment:
      REDISCLI_AUTH: example-only-pass
    healthcheck:
      test: redis-cli ping | grep PONG
      interval: 1s
      retries: 2
