FROM skein-test/base:1
LABEL packages="prometheus"
COPY packages/usr/bin/prometheus /usr/bin/
RUN install -d -o nobody /prometheus
USER nobody
VOLUME /prometheus
EXPOSE 9090
ENTRYPOINT ["prometheus"]
