services:
  store:
    image: redis:7.4
    volumes: ["store:/data:ro"]
volumes:
  store:
