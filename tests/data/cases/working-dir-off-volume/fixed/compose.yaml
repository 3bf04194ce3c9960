services:
  store:
    image: redis:7.4
    working_dir: /home/redis
    command: redis-server --appendonly yes --dir /data
    volumes: ["store:/data"]
volumes:
  store:
