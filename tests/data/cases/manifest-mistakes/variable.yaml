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
        image: bitnami/memcached:1.6
        env: [{name: MEMCACHED_CACHE_SIZE, value: "2048"}]
        resources: {limits: {memory: 1Gi}}
