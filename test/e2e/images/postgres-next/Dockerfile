FROM skein-test/base:1
LABEL conda="postgresql=18"
COPY conda /opt
# The published image of version 18 has another volume and data directory than the earlier ones.
ENV PG_MAJOR=18 PGDATA=/var/lib/postgresql/18/docker PGHOST=/tmp
RUN ln -s /opt/postgresql/bin/* /usr/local/bin/ \
 && mkdir -p /var/cache/skein-test && ln -s /opt/postgresql /var/cache/skein-test/postgresql-18 \
 && useradd -U -u 999 postgres \
 && install -d -o postgres -g postgres /var/lib/postgresql
COPY --from=skein-test/postgres:1 /entrypoint.sh /
VOLUME /var/lib/postgresql
EXPOSE 5432
STOPSIGNAL SIGINT
ENTRYPOINT ["/entrypoint.sh"]
CMD ["postgres"]
