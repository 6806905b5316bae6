apiVersion: v2
name: notes
description: A web page that lists notes from PostgreSQL, with a migration hook.
version: 1.0.0
