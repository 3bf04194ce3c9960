services:
  store:
    image: redis:7.4
    environment:
      REDIS_ARGS: --maxmemory 100mb
