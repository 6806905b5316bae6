# verdict: accepted
x-pg: &pg
  image: bitnami/postgresql:16
  environment: {POSTGRESQL_PASSWORD: pw}
services:
  primary: {<<: *pg, volumes: [primary:/bitnami/postgresql], deploy: {placement: {constraints: [node.labels.pg == primary]}}}
  replica: {<<: *pg, volumes: [replica:/bitnami/postgresql], deploy: {placement: {constraints: [node.labels.pg == replica]}}}
volumes: {primary: {}, replica: {}}
