services:
  cache:
    command: --maxmemory 2gb
