services:
  store:
    image: redis:7.4
    volumes: ["store:/var/lib/redis/data"]
volumes:
  store:
