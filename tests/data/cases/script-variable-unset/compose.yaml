services:
  r:
    image: redis:7.4
    ports: ["6379:6379"]
    command: [sh, -c, 'exec redis-server --requirepass "$$WORD"']
