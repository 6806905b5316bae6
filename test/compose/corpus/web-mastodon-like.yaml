# verdict: accepted
x-env: &env
  env_file: [.env.production]
services:
  web:
    <<: *env
    image: example/social:4.3
    command: bundle exec puma -C config/puma.rb
    ports: ["3000:3000"]
    healthcheck:
      test: ["CMD-SHELL", "curl -s --noproxy localhost localhost:3000/health | grep -q OK || exit 1"]
  streaming:
    <<: *env
    image: example/social-streaming:4.3
    ports: ["4000:4000"]
  sidekiq:
    <<: *env
    image: example/social:4.3
    command: bundle exec sidekiq
