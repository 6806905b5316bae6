#!/bin/sh -e
chown -R mosquitto:mosquitto /mosquitto
exec "$@"
