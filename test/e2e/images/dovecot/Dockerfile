FROM skein-test/base:1
LABEL packages="dovecot-imapd dovecot-lmtpd dovecot-pop3d"
COPY packages /
RUN for user in vmail dovecot dovenull; do useradd -U $user; done && install -d -o vmail /srv/mail
EXPOSE 110 143 993 995
CMD ["dovecot", "-F"]
