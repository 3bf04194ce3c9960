name: shop
services:
  primary:
    image: redis:7.4
    command: redis-server --requirepass hunter2 --appendonly yes
    ports: ["127.0.0.1:6379:6379"]
    volumes: ["data:/data"]
    networks: [default, other]
  replica:
    image: redis:7.4
    command: redis-server --replicaof primary 6379 --masterauth hunter2
volumes:
  data:
networks:
  other:
