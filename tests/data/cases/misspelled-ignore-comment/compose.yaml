services:
  # cachewright: ignore[open-sever]
  kv:
    image: redis:7.4
x-other: hunter2 # cachewright: ignore[open-sever]
