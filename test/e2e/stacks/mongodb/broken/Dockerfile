FROM skein-test/mongodb-8:1
RUN rm /opt/mongodb/lib/libicuuc.*
