services:
  primary:
    image: redis:8.2
    command: redis-server --maxmemory 3gb
    mem_limit: 4g
  replica:
    image: redis:8.2
    command: redis-server --replicaof primary 6379
    mem_limit: 512m
