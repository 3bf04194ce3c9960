apiVersion: v1
kind: Pod
metadata: { name: cache }
spec:
  volumes: [{ name: tools, emptyDir: {} }]
  initContainers:
    - name: tools
      image: bitnami/kubectl
      command: [sh, -c, 'cp "$(which kubectl)" /tools/kubectl']
      volumeMounts: [{ name: tools, mountPath: /tools }]
  containers:
    - name: redis
      image: redis:8.2
    - name: healer
      image: redis:8.2
      command: [sh, -c, 'while sleep 5; do redis-cli ping || /tools/kubectl get pods; done']
      volumeMounts: [{ name: tools, mountPath: /tools }]
