#!/bin/sh
while sleep 1; do
  mosquitto_sub -L "$BROKER/temperature" | while read -r degrees; do
    if [ "$degrees" -lt 19 ]; then state=on; else state=off; fi
    mosquitto_pub -L "$BROKER/heating" --retain -m "$state at $degrees"
  done
done
