FROM skein-test/httpd:1
LABEL packages="libapache2-mod-php php-mysql php-xml"
COPY packages /
COPY php.conf /etc/apache2/conf.d/
ENV PHP_INI_SCAN_DIR=/usr/local/etc/php/conf.d
RUN mkdir -p $PHP_INI_SCAN_DIR /var/www \
 && printf 'extension=%s\n' ctype dom fileinfo iconv mysqlnd mysqli xml > $PHP_INI_SCAN_DIR/extensions.ini \
 && echo display_errors=Off > $PHP_INI_SCAN_DIR/errors.ini
