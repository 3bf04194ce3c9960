apiVersion: v1
kind: Pod
metadata: {name: store}
spec:
  containers:
    - name: redis
      image: redis:7.4
      args: [--requirepass, "$(REDIS_PASSWORD)"]
      env:
        - name: REDIS_PASSWORD
          valueFrom:
            secretKeyRef: {name: store, key: password}
