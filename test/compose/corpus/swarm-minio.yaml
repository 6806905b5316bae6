# verdict: accepted
version: "3.7"
x-minio: &minio
  image: minio/minio:RELEASE.2024-08-03T04-33-23Z
  command: server --console-address ":9001" http://minio{1...2}/data
  healthcheck: {test: ["CMD", "mc", "ready", "local"], interval: 5s, timeout: 5s, retries: 5}
services:
  minio1: {<<: *minio, hostname: minio1, volumes: [data1:/data], x-machines: n1}
  minio2: {<<: *minio, hostname: minio2, volumes: [data2:/data], x-machines: [n2, n3]}
volumes: {data1: , data2: }
