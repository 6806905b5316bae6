services:
  web:
    image: skein-test/files:1
    configs: [page]
    deploy: { update_config: { monitor: 0s } }
configs:
  page: { content: "first edition\n" }
