# verdict: accepted
services:
  app:
    image: example/spring:1.0.0
    environment:
      SPRING_DATASOURCE_URL: jdbc:postgresql://db:5432/app
      JAVA_OPTS: -Xmx512m -Dfile.encoding=UTF-8
    ports: ["8080:8080"]
    depends_on:
      db: {condition: service_healthy}
    deploy:
      resources: {limits: {memory: 768M, cpus: "1.5"}}
  db:
    image: postgres:16-alpine
    environment: {POSTGRES_DB: app, POSTGRES_USER: app, POSTGRES_PASSWORD: app}
    healthcheck: {test: ["CMD-SHELL", "pg_isready -U app"], interval: 5s, timeout: 5s, retries: 5}
