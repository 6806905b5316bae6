# verdict: accepted
services:
  app:
    image: example/php:8
    entrypoint:
      - php
      - -d
      - zend_extension=/usr/local/lib/php/extensions/xdebug.so
      - vendor/bin/phpunit
