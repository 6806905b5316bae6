name: ledger
services:
  db:
    image: skein-test/files:1
    volumes: ["rows:/rows"]
    secrets: [pin]
    deploy: { update_config: { monitor: 0s } }
volumes:
  rows:
    x-copies: { count: 2, failover: manual }
    x-backup: { to: /run/shared/volume-backups, secret: restic, cron: "@yearly" }
secrets:
  pin: { file: ./pin }
  restic: { file: ./restic.env }
