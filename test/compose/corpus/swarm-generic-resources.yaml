# verdict: accepted
version: "3.8"
services:
  gpu:
    image: example/cuda:12
    deploy:
      resources:
        reservations:
          generic_resources:
            - discrete_resource_spec: {kind: gpu, value: 2}
