FROM skein-test/python:1
COPY . /app
WORKDIR /app
CMD ["gunicorn", "--bind", ":8000", "web:app"]
