apiVersion: apps/v1
kind: StatefulSet
metadata: { name: cache, namespace: shop }
spec:
  replicas: 3
  template:
    spec:
      containers:
        - { name: redis, image: "redis:7.4" }
