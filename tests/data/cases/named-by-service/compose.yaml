services:
  redis:
    image: acme/test-bed:3
    ports: ["127.0.0.1:6379:6379"]
  memcached:
    image: haproxy:3
    ports: ["127.0.0.1:11211:11211"]
  cache:
    image: acme/redis-cache:7.2.1
