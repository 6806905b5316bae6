FROM skein-test/base:1
LABEL packages="cgit git openssh-server"
COPY packages /
RUN useradd -m -p '*' -d /srv/git -s /usr/bin/git-shell git && useradd sshd \
 && mkdir /run/sshd \
 && mkdir /usr/share/cgit/cgi-bin && ln -s /usr/lib/cgit/cgit.cgi /usr/share/cgit/cgi-bin/cgit
EXPOSE 22
CMD ["/usr/sbin/sshd", "-D", "-e"]
