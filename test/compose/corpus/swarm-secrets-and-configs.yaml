# verdict: accepted
version: "3.8"
services:
  db:
    image: postgres:16
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    configs: [{source: pg_hba, target: /etc/pg_hba.conf, mode: 0444}]
secrets: {db_password: {external: true}}
configs: {pg_hba: {file: ./pg_hba.conf, name: pg_hba_v2}}
