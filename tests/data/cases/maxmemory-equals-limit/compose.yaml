services:
  store:
    image: redis:7.4
    command: redis-server --maxmemory 64mb --maxmemory-policy allkeys-lru
    mem_limit: 64m
    memswap_limit: 64m
