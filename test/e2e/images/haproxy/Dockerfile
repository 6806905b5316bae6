FROM skein-test/base:1
LABEL packages="haproxy"
COPY packages /
USER nobody
STOPSIGNAL SIGUSR1
CMD ["haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]
