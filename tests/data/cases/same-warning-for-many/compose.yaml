services:
  a: {image: "redis:8.8", ports: ["6379:6379"]}
  b: {image: "redis:8.8", ports: ["6380:6379"]}
