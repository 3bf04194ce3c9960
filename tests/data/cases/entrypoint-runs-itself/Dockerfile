FROM debian:13
RUN make -C /usr/src/redis install
COPY entry.sh /usr/local/bin/
ENTRYPOINT ["entry.sh"]
CMD ["redis-server", "--maxmemroy", "1gb"]
