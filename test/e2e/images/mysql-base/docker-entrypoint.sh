#!/bin/bash -e
# Initializes MariaDB or MySQL. MariaDB takes the variables of both, and prefers its own.
server=mysqld client=mysql prefixes=MYSQL
if command -v mariadbd >/dev/null; then server=mariadbd client=mariadb prefixes="MYSQL MARIADB"; fi
[[ $1 != -* ]] || set -- $server "$@"
[ "$1" = $server ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  for name in DATABASE USER PASSWORD ROOT_PASSWORD RANDOM_ROOT_PASSWORD; do
    for prefix in $prefixes; do
      value=${prefix}_$name file=${prefix}_${name}_FILE
      [ -z "${!value}" ] || export "DB_$name=${!value}"
      [ -z "${!file}" ] || export "DB_$name=$(<"${!file}")"
    done
  done
  chown -R mysql: /var/lib/mysql
  exec setpriv --reuid mysql --regid mysql --clear-groups "$0" "$@"
fi
[ ! -d /var/lib/mysql/mysql ] || exec "$@"

[ -z "$DB_RANDOM_ROOT_PASSWORD" ] || DB_ROOT_PASSWORD=$(openssl rand -hex 16)
if [ -z "$DB_ROOT_PASSWORD$MYSQL_ALLOW_EMPTY_PASSWORD$MARIADB_ALLOW_EMPTY_ROOT_PASSWORD" ]; then
  echo "Database is uninitialized and password option is not specified" >&2
  exit 1
fi
if [ $server = mysqld ]; then
  "$@" --initialize-insecure
else
  mariadb-install-db --auth-root-authentication-method=normal --skip-test-db
fi
"$@" --skip-networking &
until $client -u root -e 'select 1' >/dev/null 2>&1; do kill -0 $!; sleep 0.2; done
{
  if [ $server = mariadbd ]; then
    password=$(openssl rand -hex 16)
    printf '[client]\nuser=healthcheck\npassword=%s\n' "$password" >/var/lib/mysql/.my-healthcheck.cnf
    echo "drop user if exists root@'127.0.0.1', root@'::1';"
    echo "create user healthcheck@'127.0.0.1' identified by '$password';"
  fi
  echo "alter user root@localhost identified by '${DB_ROOT_PASSWORD//\'/\'\'}';"
  echo "create user root@'%' identified by '${DB_ROOT_PASSWORD//\'/\'\'}';"
  echo "grant all on *.* to root@'%' with grant option;"
  [ -z "$DB_DATABASE" ] || echo "create database \`$DB_DATABASE\`;"
  [ -z "$DB_USER" ] || echo "create user '$DB_USER'@'%' identified by '${DB_PASSWORD//\'/\'\'}';"
  [ -z "$DB_USER" ] || [ -z "$DB_DATABASE" ] || echo "grant all on \`$DB_DATABASE\`.* to '$DB_USER'@'%';"
} | $client -u root
shopt -s nullglob
for file in /docker-entrypoint-initdb.d/*.sql; do
  MYSQL_PWD=$DB_ROOT_PASSWORD $client -u root --database="$DB_DATABASE" <"$file"
done
kill $!
wait
exec "$@"
