# Deploys this overlay with Argo CD. Commit `out` too, and apply this file by itself.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: { name: caches, namespace: argocd }
spec:
  project: default
  source: { repoURL: "https://git.example.com/infra.git", targetRevision: main, path: caches/overlay }
  destination: { server: "https://kubernetes.default.svc", namespace: staging }
  syncPolicy:
    # kustomization.yaml protects what must not be pruned.
    automated: { prune: true, selfHeal: true }
