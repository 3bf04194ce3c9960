services:
  store:
    image: redis:7.4
    command: ["redis-server --hz 20"]
