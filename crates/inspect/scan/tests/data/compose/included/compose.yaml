services:
  included:
    image: redis:$TAG-$VARIANT
    profiles: [extra]
    volumes: ["./conf.d:/conf.d"]
