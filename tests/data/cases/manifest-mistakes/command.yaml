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
        command: [--hz, "20"]
