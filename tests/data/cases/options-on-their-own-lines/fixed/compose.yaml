services:
  cache:
    image: redis:8
    command: sh -c "exec redis-server --maxmemory 100mb"
