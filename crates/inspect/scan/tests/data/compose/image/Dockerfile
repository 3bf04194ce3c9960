ARG TAG=6.2
FROM redis:${TAG} AS base
CMD ["discarded"]
VOLUME /cache

FROM base AS server
ENTRYPOINT redis-server \
  # comment
  --hz 20

FROM nginx
