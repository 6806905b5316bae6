FROM skein-test/base:1
RUN useradd -U -u 999 mysql && install -d -o mysql -g mysql /run/mysqld /var/lib/mysql
COPY docker-entrypoint.sh /usr/local/bin/
VOLUME /var/lib/mysql
EXPOSE 3306
ENTRYPOINT ["docker-entrypoint.sh"]
