FROM skein-test/mysql-base:1
LABEL conda="mysql-server=9.6 mysql-client=9.6"
COPY conda /opt
RUN ln -s /opt/*/bin/* /usr/local/bin/
COPY my.cnf /etc/
CMD ["mysqld"]
