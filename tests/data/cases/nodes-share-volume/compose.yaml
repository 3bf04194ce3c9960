services:
  store:
    image: redis:7.4
    command: redis-server --cluster-enabled yes
    volumes: ["store:/data"]
  second:
    image: redis:7.4
    command: redis-server --cluster-enabled yes
    volumes: ["store:/data"]
volumes:
  store:
