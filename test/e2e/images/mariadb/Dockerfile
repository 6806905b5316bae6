FROM skein-test/base:1
LABEL packages="mariadb-client-core mariadb-server-core"
COPY packages /
RUN useradd -U -u 999 mysql && install -d -o mysql -g mysql /run/mysqld /var/lib/mysql
COPY entrypoint.sh /
VOLUME /var/lib/mysql
EXPOSE 3306
ENTRYPOINT ["/entrypoint.sh"]
