# The image in which scripts/container/kubette runs clusters. The dev container uses it too.
FROM docker.io/library/debian:trixie-slim

# A cluster's machines see this image's /usr, so it has the tools that people expect on a server.
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
        ca-certificates curl git iproute2 iptables iputils-ping jq less libseccomp2 make nano nftables openssl procps \
        python3-venv tini vim \
    && rm -rf /var/lib/apt/lists/*

# The dependencies have a layer of their own, so that a change of the source downloads nothing.
WORKDIR /opt/kubette-image/source
ENV PATH=/opt/kubette-image/venv/bin:$PATH
COPY requirements/run.txt requirements/
RUN python3 -m venv ../venv \
    && ../venv/bin/pip install --no-cache-dir --no-deps --require-hashes --requirement requirements/run.txt

COPY . ./
# Pods of every user read the source, and the checkout may be private.
RUN pip install --no-cache-dir --no-deps --no-build-isolation --editable . \
    && python -m compileall -q components \
    && chmod -R a+rX .

# kubette's caches and the clusters are in the volume.
ENV KUBETTE_HOME=/kubette HOME=/kubette/.home LANG=C.UTF-8
WORKDIR /
ENTRYPOINT ["tini", "--"]
CMD ["sh", "-c", "sh /opt/kubette-image/source/.devcontainer/enable-cgroups.sh; exec sleep infinity"]
