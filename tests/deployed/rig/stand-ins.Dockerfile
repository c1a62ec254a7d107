# The programs of others, for images in the place of their makers' (images.py). Users and places are those of the makers'
# images. The context is a root of Debian unstable with its RabbitMQ (tests/support/unstable.sh).
FROM python:3.14-slim-bookworm AS others
RUN apt-get update && apt-get install --yes --no-install-recommends haproxy prometheus prometheus-alertmanager \
 && rm -rf /var/lib/apt/lists /var/cache/apt /etc/prometheus/* \
 && cp /mnt/restic /usr/bin && mkdir /prometheus /alertmanager && chown 65534 /prometheus /alertmanager

FROM scratch AS rabbitmq
COPY usr /usr
COPY etc /etc
RUN ["/usr/lib64/ld-linux-x86-64.so.2", "/usr/bin/ln", "-s", "usr/bin", "usr/sbin", "usr/lib", "usr/lib64", "/"]
RUN sed -i 's/^rabbitmq:x:[0-9]*:[0-9]*/rabbitmq:x:999:999/' /etc/passwd && rm -r /etc/rabbitmq \
 && install -d -o 999 -m 1777 /etc/rabbitmq /etc/rabbitmq/conf.d /var/lib/rabbitmq /var/log/rabbitmq /tmp
