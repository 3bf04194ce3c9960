services:
  merged:
    command: [--hz, "50"]
    environment: { REMOVED: !reset null, ADDED: 1 }
    ports: [11211/udp, { target: 6379, published: "80", host_ip: 10.0.0.1 }]
    volumes: [{ type: bind, source: ./data, target: /data }]
    deploy: { replicas: 2, resources: { limits: { memory: 64M } } }
  replaced:
    command: null
    ports: !override ["6379:6379"]
    volumes: !reset []
    healthcheck: { disable: true }
  removed: !reset null
