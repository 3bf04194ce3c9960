resources: [redis.yaml]
patches:
  - target: {kind: Deployment}
    patch: |
      - {op: add, path: /spec/template/spec/nodeSelector, value: {disk: ssd}}
  - patch: |
      kind: Deployment
      metadata: {name: redis, annotations: {team: shop}}
