FROM skein-test/base:1
LABEL packages="dnsmasq-base pgbouncer php-cli php-pgsql php-redis postgresql redis-server"
COPY packages /
COPY pgbouncer.ini postgres.sh sentinel.sh visits.php /
RUN ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/ \
 && ln -s /usr/bin/php[0-9]* /usr/local/bin/php && chmod 1777 /tmp
ENV PGDATA=/tmp/data PGUSER=postgres
USER nobody
WORKDIR /tmp
