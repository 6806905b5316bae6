x-rabbitmq: &rabbitmq
  image: skein-test/rabbitmq:1
  restart: unless-stopped
  environment:
    RABBITMQ_ERLANG_COOKIE: ${RABBITMQ_ERLANG_COOKIE}
    RABBITMQ_DEFAULT_USER: ${RABBITMQ_DEFAULT_USER}
    RABBITMQ_DEFAULT_PASS: ${RABBITMQ_DEFAULT_PASS}
  healthcheck:
    test: rabbitmq-diagnostics -q ping
    interval: 30s
    timeout: 30s
    retries: 3

services:
  rabbitmq1:
    <<: *rabbitmq
    hostname: rabbit-1
    ports:
      - "5672:5672"
      - "15672:15672"
    volumes:
      - ./rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro
      - rabbitmq1:/var/lib/rabbitmq

  rabbitmq2:
    <<: *rabbitmq
    hostname: rabbit-2
    ports:
      - "5673:5672"
      - "15673:15672"
    volumes:
      - ./rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro
      - rabbitmq2:/var/lib/rabbitmq

  rabbitmq3:
    <<: *rabbitmq
    hostname: rabbit-3
    ports:
      - "5674:5672"
      - "15674:15672"
    volumes:
      - ./rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro
      - rabbitmq3:/var/lib/rabbitmq

volumes:
  rabbitmq1:
  rabbitmq2:
  rabbitmq3:
