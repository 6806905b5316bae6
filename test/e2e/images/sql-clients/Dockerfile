FROM skein-test/mariadb:1
LABEL packages="mariadb-client sqlite3"
COPY packages /
