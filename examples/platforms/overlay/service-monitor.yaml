# Lets the Prometheus Operator scrape the pods that have a `container.exporter`. Prometheus's pod needs the label
# `cache-client: "true"`, and its `serviceMonitorSelector` must match this object.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: caches
spec:
  selector:
    matchLabels: { app.kubernetes.io/managed-by: cachewright }
  endpoints:
    - port: metrics
      # The rendered alerts and the dashboard need these three labels.
      relabelings:
        - { targetLabel: spec, replacement: shop }
        - { targetLabel: deployment, sourceLabels: [__meta_kubernetes_service_name] }
        - { targetLabel: node, sourceLabels: [__meta_kubernetes_pod_name] }
