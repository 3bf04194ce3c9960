# A certificate for a spec in the namespace `shop` that has `container.tls-secret = "shop-tls"`. If an overlay moves the
# pods to another namespace, change the names too.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: shop-tls
  namespace: shop
spec:
  secretName: shop-tls
  issuerRef: { kind: Issuer, name: shop-ca } # it must put ca.crt into the Secret, as a CA issuer does
  usages: [digital signature, key encipherment, server auth, client auth] # servers are clients of each other
  dnsNames:
    - "*.catalog.shop.svc" # the pods of a cluster
    - catalog.shop.svc # where its clients start
    - "*.sessions.shop.svc" # servers behind Sentinel
    - sessions-primary.shop.svc # their proxy
    - "*.sentinels-main.shop.svc" # their sentinels
    - sentinels-main.shop.svc
    - pages-0.shop.svc # a standalone server
