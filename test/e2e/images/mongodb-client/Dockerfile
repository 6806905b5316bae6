FROM skein-test/base:1
LABEL packages="python3-pymongo"
COPY packages /
RUN python3 -c "import pymongo"
COPY mongo-eval /usr/local/bin/
CMD ["python3"]
