# verdict: accepted
x-app: &app
  image: registry.example.com/rails:${VERSION:-1}
  environment: &app-env
    RAILS_ENV: production
    DATABASE_URL: postgres://app@db/app
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}
services:
  web:
    <<: *app
    command: bundle exec puma
    ports: ["3000:3000"]
    deploy: {replicas: 2}
  worker:
    <<: *app
    command: bundle exec sidekiq
    environment:
      <<: *app-env
      QUEUES: default,mail
  db:
    image: postgres:16
    volumes: ["pg:/var/lib/postgresql/data"]
    shm_size: 128mb
volumes: {pg: {}}
