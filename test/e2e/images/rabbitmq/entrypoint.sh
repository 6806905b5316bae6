#!/bin/sh -e
# A health check runs as root, and may have created the Erlang cookie.
chown -R rabbitmq:rabbitmq /var/lib/rabbitmq
exec setpriv --reuid rabbitmq --regid rabbitmq --clear-groups "$@"
