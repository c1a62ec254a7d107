# The hub as an image: `docker run hubex` is `hubex run`; other commands are its arguments.
# Configuration, clients and topology are read from /etc/hubex; keys are overridden by HUBEX_<SECTION>__<KEY>.

FROM python:3.14-slim-bookworm AS build
WORKDIR /src
COPY requirements/hub.lock requirements/otel.lock requirements/build.lock requirements/
# What runs, and apart from it what builds: only the first goes into the image.
RUN python -P -m venv /opt/hubex \
 && /opt/hubex/bin/pip install --no-cache-dir --no-deps --require-hashes -r requirements/hub.lock \
 && /opt/hubex/bin/pip install --no-cache-dir --no-deps --require-hashes -r requirements/otel.lock \
 && python -P -m venv /opt/build \
 && /opt/build/bin/pip install --no-cache-dir --no-deps --require-hashes -r requirements/build.lock
# What .dockerignore lets through.
COPY . .
RUN /opt/build/bin/python -P -m hatchling build -t wheel -d /dist \
 && /opt/hubex/bin/pip install --no-cache-dir --no-deps --no-index /dist/*.whl \
 && /opt/hubex/bin/hubex schemas check

# The RabbitMQ that `hubex demo` would download. Its installer stays in this stage.
FROM build AS demo-broker
# Docker's legacy builder runs every stage, also for the hub's own image, which must not download a broker.
# That builder alone leaves this argument empty. The others come here only for the target `demo`.
ARG TARGETARCH
RUN mkdir /opt/cache \
 && if [ -n "$TARGETARCH" ]; then XDG_CACHE_HOME=/opt/cache /opt/hubex/bin/python -P -m deploy.local.broker_install; fi

# `docker build --target demo`: a throw-away hub with its broker (docs/reference/throw-away-hub.md).
FROM python:3.14-slim-bookworm AS demo
RUN groupadd --gid 10001 hubex \
 && useradd --system --uid 10001 --gid hubex --home-dir /nonexistent --shell /usr/sbin/nologin hubex \
 && install -d -o hubex -g hubex /hubex
COPY --from=demo-broker /opt/cache /opt/cache
COPY --from=build /opt/hubex /opt/hubex
# The base has no bytecode of Python's own modules, and the user may write none: each process would compile them again.
RUN /opt/hubex/bin/python -P -c "import cli.demo, web.server"
ENV PATH=/opt/hubex/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    XDG_CACHE_HOME=/opt/cache \
    HUBEX_CONFIG=/hubex/demo-serve/hubex.toml
WORKDIR /hubex
USER 10001
EXPOSE 5671 9449
HEALTHCHECK --interval=5s --timeout=20s --start-period=120s CMD test -f /hubex/demo-serve/hub.json && hubex health
# An option that is given again takes the later value, so the container's arguments can change these.
ENTRYPOINT ["hubex", "demo", "--serve", "--root", "/hubex", \
    "--amqp-port", "5671", "--pages-port", "9449", "--expose", "localhost"]
CMD []

# The last stage is the default target.
FROM python:3.14-slim-bookworm
# Docker gives a new volume the owner of the folder that it covers: so deploy/compose.yaml needs no root.
RUN groupadd --gid 10001 hubex \
 && useradd --system --uid 10001 --gid hubex --home-dir /nonexistent --shell /usr/sbin/nologin hubex \
 && install -d -o hubex -g hubex /etc/hubex /etc/hubex/tls /etc/hubex/tls/crl /packs /srv/broker /srv/router
COPY --from=build /opt/hubex /opt/hubex
ENV PATH=/opt/hubex/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    HUBEX_HTTP__HOST=0.0.0.0
WORKDIR /etc/hubex
USER 10001
EXPOSE 9419
# The pages are asked where the hub was told to serve them, whatever proxy Docker passes into containers.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["python", "-P", "-c", \
    "import os, urllib.request as r; r.build_opener(r.ProxyHandler({})).open(f\"http://127.0.0.1:{os.environ.get('HUBEX_HTTP__PORT', '9419')}/livez\", timeout=4)"]
ENTRYPOINT ["hubex"]
CMD ["run"]
