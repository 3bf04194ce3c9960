apiVersion: apps/v1
kind: StatefulSet
metadata: { name: cache, namespace: shop }
spec:
  replicas: 3
  template:
    metadata: { labels: { app: cache } }
    spec:
      containers:
        - { name: redis, image: "redis:7.4" }
---
apiVersion: v1
kind: Service
metadata: { name: cache, namespace: shop }
spec:
  selector: { app: cache }
  ports: [{ port: 6380, targetPort: 6379 }]
