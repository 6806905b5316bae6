FROM skein-test/base:1
LABEL packages="etcd-client etcd-server"
COPY packages /
EXPOSE 2379 2380
CMD ["etcd"]
