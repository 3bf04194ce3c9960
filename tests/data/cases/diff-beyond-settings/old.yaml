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
        image: redis:6.2
        args: [--requirepass, $(P), --replicaof, blue, "6379", --rename-command, KEYS, blue, --gopher-enabled, "no"]
        env: [{name: P, valueFrom: {secretKeyRef: {name: blue, key: password}}}]
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: blue}}]
