# What the spec has no keys for. After `cachewright render kubernetes.toml -o out`, run `kubectl apply -k overlay`, or
# use argo-cd.yaml or flux.yaml. Do not add a `namePrefix` or a `nameSuffix`: the pods find each other by name.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# The pods only connect to those of their own namespace. It needs its own Secret.
namespace: staging
resources:
  - ../out
  - network-policy.yaml
  # Only if the cluster has the Prometheus Operator:
  # - service-monitor.yaml
# The backup job gets restic from the first image, and a proxy runs the second.
images:
  - { name: restic/restic, newName: registry.example.com/restic }
  - { name: haproxy, newName: registry.example.com/haproxy }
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
  # The same for the proxies.
  - target: { kind: Deployment }
    patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: { name: any }
      spec:
        template:
          spec:
            tolerations: [{ key: dedicated, value: caches, effect: NoSchedule }]
            imagePullSecrets: [{ name: registry }]
            securityContext: { runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001 }
  # The same for the backup jobs.
  - target: { kind: CronJob }
    patch: |
      apiVersion: batch/v1
      kind: CronJob
      metadata: { name: any }
      spec:
        jobTemplate:
          spec:
            template:
              spec:
                tolerations: [{ key: dedicated, value: caches, effect: NoSchedule }]
                imagePullSecrets: [{ name: registry }]
                securityContext: { runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001 }
  # Argo CD and Flux must not prune these. A shard that is deleted with its slots stops the whole cluster, and a pod that
  # a rollout has not reached yet needs its old ConfigMaps to restart. Delete them yourself afterwards.
  - target: { kind: StatefulSet|ConfigMap }
    patch: |
      apiVersion: v1
      kind: any
      metadata:
        name: any
        annotations:
          argocd.argoproj.io/sync-options: Prune=false,Delete=false
          argocd.argoproj.io/compare-options: IgnoreExtraneous
          kustomize.toolkit.fluxcd.io/prune: disabled
