services:
  r:
    image: redis:7.4
    ports: ["6379:6379"]
  job: {image: "redis:7.4", command: redis-cli -h r config set requirepass x}
  other: {image: "redis:7.4"}
  hooked: {image: "redis:7.4", post_start: [{command: redis-cli acl setuser app}]}
