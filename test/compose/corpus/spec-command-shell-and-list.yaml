# verdict: accepted
services:
  one:
    image: example/app:1
    command: bundle exec thin -p 3000
  two:
    image: example/app:1
    command: ["bundle", "exec", "thin", "-p", "3000"]
