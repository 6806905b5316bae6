version: "3.8"

services:
  registry:
    image: skein-test/registry:1
    ports:
      - target: 5000
        published: 443
    environment:
      REGISTRY_HTTP_TLS_CERTIFICATE: /run/secrets/cert.pem
      REGISTRY_HTTP_TLS_KEY: /run/secrets/key.pem
      REGISTRY_AUTH_HTPASSWD_PATH: /run/secrets/htpasswd
      REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY: /var/lib/registry
      REGISTRY_STORAGE_CACHE_BLOBDESCRIPTOR: redis
      REGISTRY_REDIS_ADDR: registry_cache:6379
    secrets:
      - cert.pem
      - source: key.pem
        mode: 0400
      - htpasswd
    volumes:
      - type: volume
        source: blobs
        target: /var/lib/registry
        volume:
          nocopy: true
    deploy:
      placement:
        constraints:
          - node.platform.os == Linux
          - node.hostname == m3
      restart_policy:
        condition: on-failure

  cache:
    image: skein-test/redis:1

secrets:
  cert.pem:
    file: certs/cert.pem
  key.pem:
    file: certs/key.pem
  htpasswd:
    external: true
    name: registry-users

volumes:
  blobs:
