apiVersion: v1
kind: Service
metadata: {name: primary}
spec: {selector: {app: primary}, ports: [{port: 6379}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: primary}
spec:
  selector: {matchLabels: {app: primary}}
  template:
    metadata: {labels: {app: primary}}
    spec:
      containers:
      - {name: redis, image: "redis:8.2", volumeMounts: [{name: d, mountPath: /data}]}
      volumes: [{name: d, emptyDir: {}}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: replica}
spec:
  selector: {matchLabels: {app: replica}}
  template:
    metadata: {labels: {app: replica}}
    spec:
      containers:
      - {name: redis, image: "redis:8.2", args: [--replicaof, primary, "6379", --appendonly, "yes"], volumeMounts: [{name: d, mountPath: /data}]}
  volumeClaimTemplates: [{metadata: {name: d}, spec: {resources: {requests: {storage: 1Gi}}}}]
