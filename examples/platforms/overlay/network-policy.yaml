# Only pods with the label `cache-client: "true"`, the servers and their backup jobs reach the servers and proxies. Label
# your applications, and whatever scrapes an exporter, before you apply this.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: caches
spec:
  podSelector: &servers
    matchLabels: { app.kubernetes.io/managed-by: cachewright }
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector: *servers
        - podSelector:
            matchLabels: { app.kubernetes.io/component: backup }
        - namespaceSelector: {}
          podSelector:
            matchLabels: { cache-client: "true" }
  # A server that is sent to a foreign primary then cannot reach it.
  egress:
    - to:
        - podSelector: *servers
    - ports:
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }
