services:
  cache:
    image: valkey/valkey:8
    command: [/etc/valkey.conf]
    env_file: service.env
    volumes: ["./valkey.conf:/etc/valkey.conf:ro,z"]
    healthcheck: { test: valkey-cli ping }
