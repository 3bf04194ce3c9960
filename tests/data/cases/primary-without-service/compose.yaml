services:
  primary:
    image: redis:7.4
    command: redis-server --maxmemory 100mb
  replica:
    image: redis:7.4
    command: redis-server --maxmemory 100mb --replicaof redis-master 6379
