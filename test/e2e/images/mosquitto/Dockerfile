FROM skein-test/base:1
LABEL packages="mosquitto mosquitto-clients"
COPY packages /
RUN useradd -U -u 1883 mosquitto
COPY entrypoint.sh /
VOLUME /mosquitto/data /mosquitto/log
EXPOSE 1883
ENTRYPOINT ["/entrypoint.sh"]
CMD ["mosquitto", "-c", "/mosquitto/config/mosquitto.conf"]
