host: notes.localhost
title: Notes
replicas: 2
images:
  web: busybox:1.37
  postgres: postgres:17
