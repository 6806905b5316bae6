# verdict: refused
# keys: 4:5 credential_spec
services:
  app:
    image: example/app:1
    credential_spec:
      file: my-credential-spec.json
