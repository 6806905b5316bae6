# verdict: accepted
services:
  a:
    image: example/a:1
    command: >
      sh -c "echo one
      && echo two"
    environment:
      SCRIPT: |
        set -e
        echo "$$HOME"
