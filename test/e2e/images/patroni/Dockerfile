FROM skein-test/base:1
LABEL packages="patroni postgresql python3-pysyncobj"
COPY packages /
# LLVM is left out, so a query that PostgreSQL would compile, as that of pg_rewind, would fail.
RUN rm /usr/lib/postgresql/*/lib/llvmjit.so \
 && ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/ \
 && useradd -U -u 999 -d /var/lib/postgresql postgres \
 && install -d -o postgres -g postgres /run/postgresql \
 && python3 -c "import patroni.api, patroni.ctl, patroni.dcs.kubernetes, patroni.ha"
