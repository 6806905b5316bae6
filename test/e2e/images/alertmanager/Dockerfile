FROM skein-test/base:1
LABEL packages="prometheus-alertmanager"
COPY packages /
RUN install -d -o nobody /alertmanager
USER nobody
EXPOSE 9093
ENTRYPOINT ["prometheus-alertmanager"]
