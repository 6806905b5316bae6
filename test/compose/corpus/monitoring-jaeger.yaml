# verdict: accepted
services:
  jaeger:
    image: jaegertracing/all-in-one:1.60
    environment: {COLLECTOR_OTLP_ENABLED: true}
    ports: ["16686:16686", "4317:4317", "4318:4318", "6831:6831/udp"]
