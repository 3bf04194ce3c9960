apiVersion: v1
kind: Pod
metadata: { name: cache }
spec:
  containers:
    - name: redis
      image: redis:8.2
      args: [--requirepass, $(PASSWORD)]
      env: [{ name: PASSWORD, valueFrom: { secretKeyRef: { name: cache, key: password } } }]
      readinessProbe:
        exec: { command: [redis-cli, -a, $(PASSWORD), ping] }
