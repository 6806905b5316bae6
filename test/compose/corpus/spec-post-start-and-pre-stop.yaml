# verdict: accepted
services:
  test:
    image: example/app:1
    post_start:
      - command: ./do_something_on_startup.sh
        user: root
    pre_stop:
      - command: ./data_flush.sh
