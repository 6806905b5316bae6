# verdict: accepted
services:
  master:
    image: bitnami/spark:3.5
    environment: [SPARK_MODE=master]
    ports: ['8080:8080', '7077:7077']
  worker:
    image: bitnami/spark:3.5
    environment: [SPARK_MODE=worker, SPARK_WORKER_MEMORY=1G, "SPARK_MASTER_URL=spark://master:7077"]
    deploy: {replicas: 3, resources: {reservations: {cpus: "1", memory: 1G}}}
