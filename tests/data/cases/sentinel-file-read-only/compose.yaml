services:
  store:
    image: redis:7.4
    command: redis-server /etc/sentinel.conf --sentinel
    volumes: ["./sentinel.conf:/etc/sentinel.conf:ro"]
