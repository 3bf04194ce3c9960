memcached:
  args: [memcached, "-m $(MEMORY)"]
redis:
  master:
    extraFlags: ["--maxmemory $MEMORY"]
