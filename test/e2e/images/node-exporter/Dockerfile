FROM skein-test/base:1
LABEL packages="prometheus-node-exporter"
COPY packages /
USER nobody
EXPOSE 9100
ENTRYPOINT ["prometheus-node-exporter"]
