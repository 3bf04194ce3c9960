FROM redis:8.8
COPY --from=acme/tools /entry.sh /
COPY redis.conf /etc/
ENTRYPOINT ["tini", "--", "/entry.sh"]
CMD ["redis-server", "/etc/redis.conf"]
