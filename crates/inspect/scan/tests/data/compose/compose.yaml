include: [included/compose.yaml]
x-limits: &limits
  mem_limit: 1.5GB
  ulimits: { nofile: { soft: 1024, hard: 4096 } }
services:
  variables:
    <<: *limits
    healthcheck: { test: [CMD, wget, -O, -, localhost] }# Two things that only Go accepts.
    image: redis:${UNSET:-${TAG:?required}}
    command: >
      redis-server $FLAGS --save "" --logfile 'a b' "c\"d" e\ f "g\nh" $$(i j)
      --user app on >dropped
    environment:
      - DEFAULTS=${EMPTY:-a}|${EMPTY-b}|${UNSET-c}
      - ALTERNATIVES=${EMPTY:+a}|${EMPTY+b}|${UNSET+c}
      - ESCAPED=$$TAG $${TAG} $$$TAG 5$
      - YAML_STYLE
      - SINGLE
      - DOUBLE
  merged:
    extends: { file: base/common.yaml, service: cache }
    environment: { SHADOWED: service, REMOVED: 1 }
    ports: ["127.0.0.1:7000-7001:6379-6380", "[::1]::6379", 11211/udp]
    volumes: ["data:/data", /anonymous]
    tmpfs: /run:size=1m
    configs: [{ source: inline, target: /etc/inline.conf }]
    secrets: [password]
  replaced:
    extends: merged
    container_name: cache-1
    networks: { default: { aliases: [cache] } }
  built:
    build: { context: image, target: server, args: [TAG] }
    network_mode: service:replaced
  removed:
    image: redis
volumes:
  data:
configs:
  inline: { content: "hz ${RATE:-30}" }
secrets:
  password: { environment: YAML_STYLE }
