FROM skein-test/base:1
LABEL packages="dnsmasq-base"
COPY packages /
EXPOSE 53 53/udp
ENTRYPOINT ["dnsmasq", "--keep-in-foreground", "--log-facility=-"]
