apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: { name: valkey }
spec:
  chartRef: { kind: OCIRepository, name: valkey }
  values:
    controllers:
      main:
        containers:
          app:
            image: { repository: valkey/valkey, tag: "8.1" }
            command: [valkey-server]
            args: [--maxmemory-policy, allkeys-lur]
