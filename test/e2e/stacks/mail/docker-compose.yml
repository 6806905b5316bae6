services:
  postfix:
    image: skein-test/postfix:1
    container_name: mail-postfix
    hostname: mx
    domainname: mail.test
    restart: always
    ports:
      - "${SMTP_BIND:-}:25:25"
      - "${SMTPS_PORT:-465}:465"
      - "${SUBMISSION_PORT:-587}:587"
    volumes:
      - ./conf/postfix/main.cf:/etc/postfix/main.cf:ro,Z
      - ./ssl:/etc/ssl/mail:ro,z
      - spool:/var/spool/postfix
    depends_on:
      - dovecot
    networks: [mail]

  dovecot:
    image: skein-test/dovecot:1
    container_name: mail-dovecot
    restart: always
    ports:
      - "110:110"
      - "143:143"
      - "993:993"
      - "995:995"
    volumes:
      - ./conf/dovecot:/etc/dovecot:z
      - ./ssl:/etc/ssl/mail:ro,z
      - vmail:/srv/mail
    ulimits:
      nofile: { soft: 2048, hard: 4096 }
    networks:
      mail:
        aliases: [mailboxes]

  dns:
    image: skein-test/dnsmasq:1
    container_name: mail-dns
    restart: always
    command: --no-resolv --mx-host=mail.test,mx.mail.test,10
    ports:
      - "53:53/tcp"
      - "53:53/udp"
    networks: [mail]

volumes:
  spool:
  vmail:
    labels:
      backup: daily

networks:
  mail:
    driver: bridge
    driver_opts:
      com.docker.network.bridge.name: br-mail
