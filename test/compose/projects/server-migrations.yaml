x-app: &app
  image: example/ledger:3
  environment: {DB: "postgres://db/ledger"}
services:
  db: {image: "postgres:16"}
  migrate: {<<: *app, command: migrate, restart: "no", depends_on: [db]}
  web:
    <<: *app
    depends_on:
      migrate: {condition: service_completed_successfully}
