# One image for all roles: `docker run IMAGE worker`, `relay`, `migrate up`, ... It runs unprivileged and writes only to
# /run/orderwright (heartbeat) and /var/lib/orderwright (erasure log, cached settings, simulator ledger).
# It contains no compiler or build backend, and builds with BuildKit and with the classic builder.
#
#   docker build -t orderwright .
#
# Offline build:
#   pip download --require-hashes --no-deps --only-binary :all: -r requirements/image.lock -d build/wheels
#   docker build -t orderwright --network none --build-arg PIP_NO_INDEX=1 .
#
# The build argument PYTHON_IMAGE selects the base image, such as python:3.12-slim, which keeps its own pip. VERSION,
# REVISION and CREATED override the fixed defaults of the image labels. SHOP_PACKAGES lists the dependencies of your own
# modules, which you mount or copy to /opt/orderwright-shop.
ARG PYTHON_IMAGE=python:3.11-slim

FROM ${PYTHON_IMAGE} AS build
ARG PIP_INDEX_URL
ARG PIP_NO_INDEX
ENV PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 PIP_NO_INPUT=1 PIP_FIND_LINKS=/build/wheels
WORKDIR /build
# Install dependencies first for layer caching. The glob makes the wheels directory optional. It must start in the first
# path component, because BuildKit fails if the directory before a glob is missing.
COPY requirements/image.lock buil[d]/wheels/*.whl /build/wheels/
RUN python3 -m venv /opt/orderwright \
    && /opt/orderwright/bin/pip install --quiet --require-hashes --no-deps --only-binary :all: -r /build/wheels/image.lock
COPY pyproject.toml README.md LICENSE CHANGELOG.md /build/
COPY src /build/src
COPY application /build/application
COPY domain /build/domain
COPY entrypoints /build/entrypoints
COPY infrastructure /build/infrastructure
COPY migrations /build/migrations
COPY workers /build/workers
# Remove the build-only packages.
RUN /opt/orderwright/bin/pip install --quiet --no-deps --no-build-isolation --no-index /build \
    && /opt/orderwright/bin/pip uninstall --quiet --yes hatchling pathspec pluggy trove-classifiers setuptools
ARG SHOP_PACKAGES
COPY deploy/compose/add_shop_packages.sh /build/
RUN sh /build/add_shop_packages.sh /opt/orderwright /opt/orderwright-shop \
    && /opt/orderwright/bin/pip check \
    && /opt/orderwright/bin/python -m compileall -q /opt/orderwright/lib \
    && /opt/orderwright/bin/pip uninstall --quiet --yes pip

FROM ${PYTHON_IMAGE}
ARG VERSION=0.12.0
ARG REVISION=unknown
ARG CREATED=1970-01-01T00:00:00Z
LABEL org.opencontainers.image.title="Orderwright" \
      org.opencontainers.image.description="Event-sourced order fulfillment" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.created="${CREATED}"
COPY --from=build /opt/orderwright /opt/orderwright
RUN mkdir -p /run/orderwright /var/lib/orderwright && chown 10001:10001 /run/orderwright /var/lib/orderwright
ENV PATH=/opt/orderwright/bin:$PATH \
    PYTHONDONTWRITEBYTECODE=1 \
    PYTHONUNBUFFERED=1 \
    ORDERWRIGHT_LOG_FORMAT=json \
    ORDERWRIGHT_DATA_DIR=/var/lib/orderwright \
    ORDERWRIGHT_RUNTIME_DIR=/run/orderwright
WORKDIR /var/lib/orderwright
USER 10001:10001
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s --retries=3 CMD ["orderwright", "health", "live"]
ENTRYPOINT ["orderwright"]
CMD ["--help"]
