resources: [redis.yaml]
patches:
  - target: {kind: Deployment}
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/args, value: [--hz, "20"]}
  - patch: |
      kind: Deployment
      metadata: {name: redis, annotations: {team: shop}}
