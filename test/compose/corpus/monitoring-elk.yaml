# verdict: accepted
services:
  elasticsearch:
    image: docker.elastic.co/elasticsearch/elasticsearch:8.15.0
    environment: {discovery.type: single-node, ES_JAVA_OPTS: "-Xms512m -Xmx512m", bootstrap.memory_lock: "true"}
    ulimits: {memlock: {soft: -1, hard: -1}, nofile: 65536}
    cap_add: [IPC_LOCK]
    volumes: [es:/usr/share/elasticsearch/data]
    ports: ["9200:9200"]
    mem_limit: 1g
  kibana:
    image: docker.elastic.co/kibana/kibana:8.15.0
    ports: ["5601:5601"]
volumes: {es: {}}
