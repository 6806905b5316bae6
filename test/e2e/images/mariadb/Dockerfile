FROM skein-test/mysql-base:1
LABEL packages="mariadb-client mariadb-server-core"
COPY packages /
COPY my.cnf /etc/mysql/
COPY healthcheck.sh /usr/local/bin/
CMD ["mariadbd"]
