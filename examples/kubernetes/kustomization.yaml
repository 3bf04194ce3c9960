# README.md says how to apply it. Names of generated objects end in a hash of what they hold, so that a changed
# rendering rolls the pods.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: caches
resources:
  - sessions.yaml
configMapGenerator:
  - name: sessions-0
    files:
      - out/sessions/sessions-0/redis.conf
      - out/sessions/sessions-0/users.acl
      - out/sessions/sessions-0/start.sh
      - out/sessions/sessions-0/start.vars
  - name: sessions-1
    files:
      - out/sessions/sessions-1/redis.conf
      - out/sessions/sessions-1/users.acl
      - out/sessions/sessions-1/start.sh
      - out/sessions/sessions-1/start.vars
  - name: sessions-2
    files:
      - out/sessions/sessions-2/redis.conf
      - out/sessions/sessions-2/users.acl
      - out/sessions/sessions-2/start.sh
      - out/sessions/sessions-2/start.vars
secretGenerator:
  - name: sessions-secrets
    envs:
      - secrets.env
