services:
  db:
    image: postgres:17
  cache:
    image: redis:8.2
    command: redis-server --appendonly yes
