FROM scratch
LABEL packages="base-files base-passwd bash busybox-static coreutils curl dash grep libc-bin libxml2 media-types netbase openssl passwd sed tzdata util-linux"
COPY packages /
RUN for tool in $(busybox --list); do \
      command -v "$tool" >/dev/null || ln -s /bin/busybox "/bin/$tool"; \
    done \
 && cp /usr/share/base-passwd/passwd.master /etc/passwd \
 && cp /usr/share/base-passwd/group.master /etc/group \
 && cp /usr/share/libc-bin/nsswitch.conf /etc/ \
 && rm -rf /var/run && ln -s /run /var/run \
 && mkdir -p /usr/local/bin /var/spool/cron/crontabs
CMD ["bash"]
