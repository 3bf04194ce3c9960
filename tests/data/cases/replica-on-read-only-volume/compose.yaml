services:
  primary:
    image: valkey/valkey:8.1
    volumes: ["p:/data"]
  replica:
    image: valkey/valkey:8.1
    command: valkey-server --replicaof primary 6379 --save ""
    volumes: ["p:/data:ro"]
volumes: {p: {}}
