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
        image: redis:6.2-alpine
        args: [--requirepass, $(P), --replicaof, green, "6379", --rename-command, KEYS, green, --gopher-enabled, "no"]
        env: [{name: P, valueFrom: {secretKeyRef: {name: green, key: password}}}]
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: green}}]
