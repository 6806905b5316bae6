FROM skein-test/base:1
LABEL packages="pgbouncer postgresql"
COPY packages /
ENV PGDATA=/var/lib/postgresql/data
RUN ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/ \
 && useradd -U -u 999 postgres \
 && install -d -o postgres -g postgres /run/postgresql $PGDATA
COPY entrypoint.sh /
VOLUME $PGDATA
EXPOSE 5432
STOPSIGNAL SIGINT
ENTRYPOINT ["/entrypoint.sh"]
CMD ["postgres"]
