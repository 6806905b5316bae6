services:
  vm:
    devices: [/dev/kvm]
    deploy:
      placement:
        constraints: [node.labels.kvm == true]
