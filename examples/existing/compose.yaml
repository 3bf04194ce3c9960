# A Compose file with typical mistakes, for `cachewright check`. Do not run it.
services:
  sessions:
    image: redis:8.2
    command: redis-server --maxmemory 2gb
    mem_limit: 512m
    environment:
      REDIS_PASSWORD: ${SESSIONS_PASSWORD:?}
    ports:
      - "6379:6379"
  fragments:
    image: memcached:1.6
