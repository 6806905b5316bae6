# verdict: accepted
services:
  sonarqube:
    image: sonarqube:10-community
    read_only: true
    depends_on: [db]
    volumes: [sonarqube_data:/opt/sonarqube/data]
    tmpfs: [/tmp]
  db: {image: "postgres:16"}
volumes: {sonarqube_data: }
