# refused: Model Runner
services:
  assistant:
    build: .
    models: [small]
models:
  small: {model: example/small}
