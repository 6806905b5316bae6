FROM skein-test/base:1
LABEL packages="docker-registry"
COPY packages /
VOLUME /var/lib/registry
EXPOSE 5000
CMD ["docker-registry", "serve", "/etc/docker/registry/config.yml"]
