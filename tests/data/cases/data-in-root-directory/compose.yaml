services:
  store:
    image: redis:7.4
    working_dir: /
    command: redis-server --appendonly yes
    volumes: ["./data:/data"]
