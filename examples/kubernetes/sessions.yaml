apiVersion: v1
kind: Service
metadata:
  name: sessions
spec:
  clusterIP: None
  # Replicas have to find their primary before it is ready.
  publishNotReadyAddresses: true
  selector:
    app: sessions
  ports:
    - name: redis
      port: 6379
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: sessions
spec:
  serviceName: sessions
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: sessions
  template:
    metadata:
      labels:
        app: sessions
    spec:
      # It saves before it ends.
      terminationGracePeriodSeconds: 120
      securityContext:
        # The user and group `redis` of the image.
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        runAsNonRoot: true
      containers:
        - name: redis
          image: redis:7.2
          # The name of a pod is the name of its node.
          command: ["sh", "-c", "exec \"/nodes/$HOSTNAME/start.sh\" redis-server"]
          envFrom:
            - secretRef:
                name: sessions-secrets
          ports:
            - containerPort: 6379
          readinessProbe:
            tcpSocket:
              port: 6379
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: nodes
              mountPath: /nodes
              readOnly: true
      volumes:
        - name: nodes
          projected:
            defaultMode: 0555
            sources:
              - configMap:
                  name: sessions-0
                  items:
                    - { key: redis.conf, path: sessions-0/redis.conf }
                    - { key: users.acl, path: sessions-0/users.acl }
                    - { key: start.sh, path: sessions-0/start.sh }
                    - { key: start.vars, path: sessions-0/start.vars }
              - configMap:
                  name: sessions-1
                  items:
                    - { key: redis.conf, path: sessions-1/redis.conf }
                    - { key: users.acl, path: sessions-1/users.acl }
                    - { key: start.sh, path: sessions-1/start.sh }
                    - { key: start.vars, path: sessions-1/start.vars }
              - configMap:
                  name: sessions-2
                  items:
                    - { key: redis.conf, path: sessions-2/redis.conf }
                    - { key: users.acl, path: sessions-2/users.acl }
                    - { key: start.sh, path: sessions-2/start.sh }
                    - { key: start.vars, path: sessions-2/start.vars }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 1Gi
