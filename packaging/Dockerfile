# The context holds the unpacked archives of the static binaries, as amd64/ and arm64/.
ARG BASE=debian:stable-slim
FROM ${BASE}

# `diff REV:PATH` runs git, and `apply` runs ssh. A BASE without apt must bring its own.
RUN if command -v apt-get; then \
        apt-get update \
        && apt-get install --yes --no-install-recommends ca-certificates git openssh-client \
        && rm -rf /var/lib/apt/lists/*; \
    fi
# git refuses a mounted repository that belongs to another user.
RUN useradd --create-home --uid 1000 cachewright && printf '[safe]\ndirectory = /repo\n' >>/etc/gitconfig

# BuildKit sets this. The classic builder needs --build-arg.
ARG TARGETARCH
COPY ${TARGETARCH}/cachewright /usr/local/bin/
COPY ${TARGETARCH}/LICENSE-* /usr/share/doc/cachewright/
COPY ${TARGETARCH}/third-party /usr/share/doc/cachewright/third-party
USER 1000
WORKDIR /repo
ENTRYPOINT ["cachewright"]
