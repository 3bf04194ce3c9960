services:
  store:
    image: redis:7.4
    command: redis-server --requirepass example-only-pass
    healthcheck:
      test: redis-cli --no-auth-warning --pass example-only-pass ping | grep PONG
      interval: 1s
      retries: 2
