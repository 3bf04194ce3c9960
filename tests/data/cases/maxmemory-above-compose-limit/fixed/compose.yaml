services:
  store:
    image: redis:7.4
    command: redis-server --maxmemory 37mb
    mem_limit: 64m
    memswap_limit: 64m
