services:
  store:
    image: redis:7.4
    command: sh /start.sh
    volumes: ["./start.sh:/start.sh:ro", "store:/data"]
volumes:
  store:
