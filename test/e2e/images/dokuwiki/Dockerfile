FROM skein-test/php:1
LABEL packages="dokuwiki"
COPY packages /
RUN ln -s /usr/share/dokuwiki /var/www/html
COPY entrypoint.sh /
ENTRYPOINT ["/entrypoint.sh"]
CMD ["apache2", "-DFOREGROUND"]
