name: machines
services:
  vm:
    build: .
    ports: ["8090:8080"]
    volumes: ["disk:/var/lib/vm"]
    x-healthcheck:
      http: :8080/
      interval: 5s
      start_period: 2m
    # The time that the guest has to shut down.
    stop_grace_period: 1m
    deploy:
      # Only one guest can use the disk.
      update_config: { order: stop-first }
      resources:
        # The guest's 256 MiB, and QEMU itself.
        reservations: { memory: 512m }
        limits: { memory: 512m }
volumes:
  disk:
