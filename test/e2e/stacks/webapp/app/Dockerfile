FROM skein-test/python:1 AS build
COPY . /app
RUN python3 -m compileall /app

FROM skein-test/python:1 AS production
ARG RELEASE
ENV RELEASE=$RELEASE
COPY --from=build /app /app
WORKDIR /app
USER nobody
CMD ["gunicorn", "--bind", ":8000", "app:app"]

FROM production AS development
ENV RELEASE=development
