# verdict: accepted
services:
  keycloak:
    image: quay.io/keycloak/keycloak:25.0
    command: start-dev
    environment:
      KEYCLOAK_ADMIN: admin
      KC_DB: postgres
    ports: [8080:8080]
    x-healthcheck: {http: ":9000/health/ready", interval: 10s}
