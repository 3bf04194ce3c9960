services:
  a: { image: "redis:8", command: --bind 127.0.0.1 }
  b: { image: "redis:8", command: --replicaof a 6379 }
  c: { image: "redis:8", command: --requirepass one --masterauth one }
  d: { image: "redis:8", command: --replicaof c 6379 --masterauth one --requirepass one --replica-announce-ip 127.0.0.1 }
  watch:
    image: bitnami/redis-sentinel:8.2
    environment: { REDIS_MASTER_HOST: c, REDIS_MASTER_PASSWORD: two }
