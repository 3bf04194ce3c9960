architecture: standalone
auth:
  password: example-only-pass
