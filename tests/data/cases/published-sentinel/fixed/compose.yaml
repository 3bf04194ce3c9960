services:
  store:
    image: redis:7.4
    command: sh -c "cp -n /etc/sentinel.conf /data/; exec redis-server /data/sentinel.conf --sentinel"
    volumes: ["./sentinel.conf:/etc/sentinel.conf"]
    ports: ["26379:26379"]
