FROM skein-test/base:1
LABEL packages="rabbitmq-server"
COPY packages /
# Debian's wrappers in /usr/sbin would send the log to a file.
ENV PATH=/usr/lib/rabbitmq/bin:$PATH HOME=/var/lib/rabbitmq LANG=C.UTF-8 RABBITMQ_LOGS=-
RUN useradd -U -u 999 -d $HOME rabbitmq \
 && install -d -o rabbitmq -g rabbitmq $HOME /etc/rabbitmq /var/log/rabbitmq \
 && echo "[rabbitmq_management]." > /etc/rabbitmq/enabled_plugins
COPY entrypoint.sh /
VOLUME $HOME
EXPOSE 4369 5672 15672 25672
ENTRYPOINT ["/entrypoint.sh"]
CMD ["rabbitmq-server"]
