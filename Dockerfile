# The image of `wingbeat serve`; see docs/guide/deploy.md.

FROM rust:1-trixie AS build
# With these tools, `cargo xtask dist` optimises the program for the load of a training run, which includes brokers.
# hadolint ignore=DL3008
RUN rustup component add llvm-tools \
    && apt-get update \
    && apt-get install --yes --no-install-recommends nats-server redis-server \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,target=/source/target,sharing=locked \
    archive=$(cargo xtask dist) && mkdir /release && tar -xzf "$archive" -C /release --strip-components 1

# The unpacked archive, in a folder for its architecture. The workflow for releases has the archives already, so it
# replaces this stage: --build-context release=FOLDER.
FROM scratch AS release
ARG TARGETARCH
COPY --from=build /release /$TARGETARCH

FROM debian:trixie-slim
# The certificates verify webhooks, identity providers and brokers. curl is for health checks. The versions are not
# pinned, because Debian removes a version when it fixes it.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates curl \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o 65534 -g 65534 -m 700 /var/lib/wingbeat
ARG TARGETARCH
COPY --from=release /$TARGETARCH/wingbeat /usr/local/bin/
COPY --from=release /$TARGETARCH/LICENSE-* /usr/share/doc/wingbeat/
# The user nobody. Kubernetes needs a number to verify that it is not root.
USER 65534:65534
# The address stands for IPv4 and IPv6. It has no port, so the server takes that of PORT, or else 4000.
ENV WINGBEAT_LISTEN=[::]
# Without a broker, the server keeps its histories, revocations and online users here. Mount a named volume to keep
# them for the next container.
ENV STATE_DIRECTORY=/var/lib/wingbeat
VOLUME /var/lib/wingbeat
EXPOSE 4000
# There is no shell in between, so SIGTERM reaches the server.
ENTRYPOINT ["/usr/local/bin/wingbeat"]
CMD ["serve"]
