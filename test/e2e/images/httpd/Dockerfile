FROM skein-test/base:1
LABEL packages="apache2-bin libaprutil1-dbd-pgsql"
COPY packages /
COPY apache2.conf /etc/apache2/
EXPOSE 80
STOPSIGNAL SIGWINCH
CMD ["apache2", "-DFOREGROUND"]
