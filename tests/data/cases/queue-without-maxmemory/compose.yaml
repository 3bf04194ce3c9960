services:
  store:
    image: redis:7.4
    command: redis-server
    mem_limit: 64m
    memswap_limit: 64m
