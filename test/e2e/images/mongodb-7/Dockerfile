FROM skein-test/mongodb-client:1
LABEL mongod="mongodb=7.0"
COPY mongodb /opt/mongodb
RUN ln -s /opt/mongodb/bin/mongod /usr/local/bin/ && mkdir -p /data/db /data/configdb
VOLUME /data/db /data/configdb
EXPOSE 27017
ENTRYPOINT ["mongo-entrypoint"]
CMD ["mongod"]
