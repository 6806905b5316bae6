# verdict: accepted
services:
  runner:
    image: gitlab/gitlab-runner:v17.2.0
    restart: always
    volumes: [/var/run/docker.sock:/var/run/docker.sock, runner:/etc/gitlab-runner]
    extra_hosts: ["gitlab.internal:10.1.2.3"]
    labels: {team: platform}
volumes: {runner: {}}
