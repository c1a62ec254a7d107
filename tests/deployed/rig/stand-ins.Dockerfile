# The programs of others, for images in the place of their makers' (images.py): RabbitMQ in the shipped version, from
# conda-forge, and Debian's HAProxy, Prometheus and Alertmanager. Users and places are those of the makers' images.
FROM python:3.11-slim-bookworm
ARG RABBITMQ
RUN apt-get update && apt-get install --yes --no-install-recommends haproxy prometheus prometheus-alertmanager \
 && rm -rf /var/lib/apt/lists /var/cache/apt /etc/prometheus/* \
 && mkdir /prometheus /alertmanager && chown 65534 /prometheus /alertmanager
COPY bin $RABBITMQ/bin
COPY lib $RABBITMQ/lib
RUN sed -i 's/^SYS_PREFIX=.*/SYS_PREFIX=/' $RABBITMQ/lib/rabbitmq/sbin/rabbitmq-defaults \
 && place=$RABBITMQ && while [ $place != / ]; do chmod a+rx $place; place=$(dirname $place); done \
 && useradd --non-unique --uid 999 --home-dir /var/lib/rabbitmq rabbitmq \
 && install -d -o 999 -m 1777 /etc/rabbitmq /etc/rabbitmq/conf.d /var/lib/rabbitmq /var/log/rabbitmq \
 && printf '%s\n' '#!/bin/sh' '[ "$(id -u)" = 0 ] || exec "$@"' 'chown -R rabbitmq /var/lib/rabbitmq' \
        'exec gosu rabbitmq "$@"' >/usr/local/bin/docker-entrypoint.sh \
 && chmod +x /usr/local/bin/docker-entrypoint.sh
