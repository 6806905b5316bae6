#!/bin/sh
echo "guest shut down" | tee -a /data/index.html
mount -o remount,ro /data
