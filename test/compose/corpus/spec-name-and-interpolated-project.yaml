# verdict: accepted
name: storefront
services:
  greeter:
    image: busybox:1.36
    command: echo "I belong to ${COMPOSE_PROJECT_NAME:?}"
