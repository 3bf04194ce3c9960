services:
  store:
    image: redis:7.4
    ports: ["127.0.0.1:6380:6380"]
