apiVersion: v1
kind: Service
metadata: {name: redis}
spec:
  selector: {app: redis}
  ports: [{port: 6379, targetPort: 6379}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis}
spec:
  replicas: 3
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      containers:
      - name: redis
        image: redis:8.2
        args: ["--appendonly","yes","--cluster-enabled","yes","--dir","/data/redis"]
        volumeMounts: [{name: p, mountPath: /data}]
      volumes: [{name: p, persistentVolumeClaim: {claimName: p}}]
