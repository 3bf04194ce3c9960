services:
  pages:
    image: memcached:1.6.18
    command: ["-m", "128", "-o", "hashpower=17", "-B", "ascii"]
