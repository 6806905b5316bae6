FROM skein-test/base:1
LABEL packages="postgresql socat sqlite3"
COPY packages /
ENV PGDATA=/pg PGUSER=postgres
RUN ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/ \
 && useradd -U -u 999 postgres \
 && install -d -o postgres -g postgres /run/postgresql
COPY serve-postgres serve-sqlite /usr/local/bin/
STOPSIGNAL SIGINT
