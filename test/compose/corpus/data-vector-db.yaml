# verdict: accepted
services:
  qdrant:
    image: qdrant/qdrant:v1.11.0
    restart: always
    ports: [6333:6333, 6334:6334]
    expose: [6333, 6334, 6335]
    volumes: [q:/qdrant/storage]
    oom_score_adj: -200
volumes: {q: {}}
