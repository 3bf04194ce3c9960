services:
  store:
    image: redis:7.4
    deploy:
      replicas: 2
