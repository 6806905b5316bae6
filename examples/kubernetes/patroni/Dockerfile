FROM debian:12-slim
# The package insists on one store's client library, although Kubernetes needs none.
RUN useradd --user-group --uid 999 --home-dir /var/lib/postgresql postgres \
 && apt-get update \
 && apt-get install --yes --no-install-recommends patroni postgresql python3-pysyncobj \
 && rm -rf /var/lib/apt/lists/* \
 && ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/
