FROM skein-test/base:1
LABEL packages="gunicorn python3-flask python3-psycopg2 python3-rq"
COPY packages /
RUN python3 -c "import flask, gunicorn.app.wsgiapp, psycopg2, rq.cli"
CMD ["python3"]
