services:
  store:
    image: redis:7.4
    command: >
      redis-server --port 0 --tls-port 6379 --tls-auth-clients no
      --tls-cert-file /tls/cert.pem --tls-key-file /tls/key.pem
    volumes: ["./tls:/tls:ro"]
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 1s
      retries: 2
