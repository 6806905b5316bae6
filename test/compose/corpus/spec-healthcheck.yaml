# verdict: accepted
services:
  app:
    image: example/app:1
    healthcheck:
      test: ["CMD", "curl", "-f", "http://localhost"]
      interval: 1m30s
      timeout: 10s
      retries: 3
      start_period: 40s
      start_interval: 5s
  shell:
    image: example/app:1
    healthcheck:
      test: curl -f https://localhost || exit 1
  off:
    image: example/app:1
    healthcheck:
      disable: true
