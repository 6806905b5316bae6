FROM skein-test/base:1
LABEL packages="rsyslog"
COPY packages /
EXPOSE 514 514/udp
CMD ["rsyslogd", "-n", "-iNONE"]
