# verdict: refused
# values: 8:15
services:
  broker: {image: "redis:7", restart: unless-stopped, volumes: ["redis:/data"]}
  db: {image: "postgres:16", restart: unless-stopped, env_file: db.env, volumes: ["pg:/var/lib/postgresql/data"]}
  webserver:
    image: ghcr.io/paperless-ngx/paperless-ngx:2.11
    restart: unless-stopped
    ports: ["8000:8000"]
    env_file: {path: paperless.env, required: false}
volumes: {redis: , pg: }
