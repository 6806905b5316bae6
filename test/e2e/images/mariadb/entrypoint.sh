#!/bin/sh -e
options="--user=mysql --datadir=/var/lib/mysql --skip-name-resolve --innodb-log-file-size=8M"
[ -d /var/lib/mysql/mysql ] || mariadb-install-db $options --skip-test-db
cat > /run/mysqld/init.sql <<SQL
create database if not exists $MARIADB_DATABASE;
grant all on $MARIADB_DATABASE.* to '$MARIADB_USER'@'%' identified by '$MARIADB_PASSWORD';
SQL
exec mariadbd $options --init-file=/run/mysqld/init.sql "$@"
