FROM skein-test/base:1
LABEL packages="redis-server"
COPY packages /
WORKDIR /data
VOLUME /data
EXPOSE 6379
CMD ["redis-server", "--protected-mode", "no"]
