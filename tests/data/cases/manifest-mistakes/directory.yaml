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
        args: [/c/redis.conf]
        volumeMounts: [{name: c, mountPath: /c/redis.conf}]
      volumes: [{name: c, configMap: {name: c}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: c}
data:
  redis.conf: |
    hz 20
