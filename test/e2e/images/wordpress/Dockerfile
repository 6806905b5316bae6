FROM skein-test/php:1
LABEL packages="wordpress wordpress-theme-twentytwentythree"
COPY packages/usr/share /usr/share
COPY wp-config.php /usr/share/wordpress/
RUN ln -s /usr/share/wordpress /var/www/html
WORKDIR /var/www/html
CMD install -d -o www-data wp-content/uploads && exec apache2 -DFOREGROUND
