services:
  primary:
    image: redis:7.4
    command: redis-server --maxmemory 100mb
  replica:
    image: redis:7.4
    command: redis-server --maxmemory 100mb --replicaof primary 6379
