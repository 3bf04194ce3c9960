# Deploys this overlay with Flux. Commit `out` too, and apply this file by itself.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: { name: caches, namespace: flux-system }
spec:
  sourceRef: { kind: GitRepository, name: infra }
  path: ./caches/overlay
  interval: 10m
  # kustomization.yaml protects what must not be pruned.
  prune: true
  # A rollout replaces one pod at a time, and waits for each to sync.
  wait: true
  timeout: 30m
