# Substitute for python:3.11-slim, built from Debian packages.
ARG BASE
FROM ${BASE}
RUN apt-get update -qq \
    && apt-get install -y -qq --no-install-recommends python3 python3-venv python3-pip ca-certificates >/dev/null \
    && rm -rf /var/lib/apt/lists/*
CMD ["python3"]
