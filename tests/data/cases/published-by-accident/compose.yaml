services:
  store:
    image: redis:7.4
    ports: ["6379:6379"]
