FROM skein-test/mongodb-client:1
LABEL conda="mongodb=VERSION.0 mongo-tools=100.13"
COPY conda /opt
RUN ln -s /opt/*/bin/* /usr/local/bin/ \
 && useradd -U -u 999 mongodb \
 && install -d -o mongodb -g mongodb /data/db /data/configdb
COPY docker-entrypoint.sh /usr/local/bin/
VOLUME /data/db /data/configdb
EXPOSE 27017
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["mongod"]
