services:
  cache:
    image: redis:8.2
    command: --maxmemory 100mb
