services:
  # cachewright: ignore[open-server]
  kv:
    image: redis:7.4
x-other: hunter2 # cachewright: ignore[open-server]
