apiVersion: apps/v1
kind: Deployment
metadata: {name: r}
spec:
  replicas: 1
  template:
    metadata: {labels: {app: r}}
    spec:
      containers:
      - name: r
        image: redis:7.4
---
apiVersion: v1
kind: Service
metadata: {name: r}
spec:
  selector: {app: r}
  ports: [{port: 6379}]
  externalIPs: [203.0.113.7]
