# verdict: refused
# keys: 4:5 models, 6:1 models
services:
  app:
    image: example/app:1
    models:
      - ai_model
models:
  ai_model:
    model: ai/model
