services:
  store:
    image: redis:6.2
    command: redis-server --dir /tmp --appendonly yes
    volumes: ["./appendonly.aof:/tmp/appendonly.aof"]
