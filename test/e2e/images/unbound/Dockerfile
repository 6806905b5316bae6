FROM skein-test/base:1
LABEL packages="unbound"
COPY packages /
RUN useradd unbound
EXPOSE 53 53/udp
CMD ["unbound", "-d"]
