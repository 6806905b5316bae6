#!/bin/bash -e
mkdir -p /var/lib/dokuwiki/data/{attic,cache,index,locks,log,media,media_attic,media_meta,meta,pages,tmp}
chown -R www-data:www-data /var/lib/dokuwiki/data
exec "$@"
