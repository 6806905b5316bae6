# verdict: accepted
x-airflow-common: &airflow-common
  image: ${AIRFLOW_IMAGE_NAME:-apache/airflow:2.10.0}
  environment: &airflow-env
    AIRFLOW__CORE__EXECUTOR: CeleryExecutor
    AIRFLOW__CORE__FERNET_KEY: ''
  volumes:
    - ${AIRFLOW_PROJ_DIR:-.}/dags:/opt/airflow/dags
  user: "${AIRFLOW_UID:-50000}:0"
  depends_on: &airflow-depends
    redis: {condition: service_healthy}
services:
  redis: {image: "redis:7.2", expose: [6379]}
  webserver: {<<: *airflow-common, command: webserver, ports: ["8080:8080"]}
  scheduler:
    <<: *airflow-common
    command: scheduler
