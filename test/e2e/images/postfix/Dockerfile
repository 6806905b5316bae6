FROM skein-test/base:1
LABEL packages="postfix"
COPY packages /
RUN useradd -U postfix && groupadd postdrop && chown postfix /var/lib/postfix \
 && chgrp postdrop /usr/sbin/postdrop /usr/sbin/postqueue \
 && chmod g+s /usr/sbin/postdrop /usr/sbin/postqueue \
 && cd /etc/postfix && touch main.cf dynamicmaps.cf && cp /usr/share/postfix/master.cf.dist master.cf \
 && postconf -M 'submission/inet=submission inet n - n - - smtpd -o smtpd_tls_security_level=encrypt' \
      'submissions/inet=submissions inet n - n - - smtpd -o smtpd_tls_wrappermode=yes' \
 && postconf -F '*/*/chroot=n'
EXPOSE 25 465 587
CMD ["postfix", "start-fg"]
