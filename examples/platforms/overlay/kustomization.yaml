# What the spec has no keys for. After `cachewright render kubernetes.toml -o out`, run `kubectl apply -k overlay`.
# Do not add a `namePrefix` or a `nameSuffix`: the pods find each other by name.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# The pods only connect to those of their own namespace. It needs its own Secret.
namespace: staging
resources: [../out, network-policy.yaml]
patches:
  - target: { kind: StatefulSet }
    patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: { name: any }
      spec:
        template:
          metadata:
            annotations: { example.com/team: checkout }
          spec:
            tolerations: [{ key: dedicated, value: caches, effect: NoSchedule }]
            imagePullSecrets: [{ name: registry }]
            securityContext: { runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001 }
