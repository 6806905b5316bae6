FROM skein-test/base:1
LABEL packages="sqlite3"
COPY packages /
