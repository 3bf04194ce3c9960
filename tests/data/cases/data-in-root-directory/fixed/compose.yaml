services:
  store:
    image: redis:7.4
    working_dir: /
    command: redis-server --appendonly yes --dir /data
    volumes: ["./data:/data"]
