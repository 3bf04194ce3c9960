FROM alpine
RUN wget https://download.redis.io/redis-stable.tar.gz
COPY redis.conf /etc/
CMD ["/usr/bin/supervisord"]
