# An image with one program, no shell, and a user without privileges. docs/operate/deployment.md shows its use.
#
#   docker build -t quorate .                               compiles the sources
#   docker build --target compiled --output dist .          writes the binary to dist/, and makes no image
#   docker build -t quorate -f Dockerfile --build-arg BINARY=ready DIR
#                                                           takes DIR/quorate, built on Debian 12 or an older system
#
# The binary of a release is profile-guided, and so faster than the one that this file compiles.

ARG BINARY=compiled

FROM rust:1.100-slim-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends make
WORKDIR /src
COPY . .
RUN cargo build --release --locked --bin quorate

FROM scratch AS compiled
COPY --from=build /src/target/release/quorate /

FROM scratch AS ready
COPY quorate /

FROM ${BINARY} AS binary

# Has glibc and CA certificates.
FROM gcr.io/distroless/cc-debian12:nonroot
COPY --from=binary /quorate /usr/local/bin/
USER 65532:65532
# Belongs to the user. So does a new volume that is mounted here.
WORKDIR /data
VOLUME /data
# The node serves the network, so it starts only with `http.tokens` or `http.open`.
ENV QUORATE__NODE__LISTEN=0.0.0.0:7101 \
    QUORATE__NODE__HTTP=0.0.0.0:8080 \
    QUORATE__NODE__DATA_DIR=/data/quorate
EXPOSE 8080 7101 7101/udp
# A new node is not ready before it has found its seeds.
HEALTHCHECK --interval=5s --start-period=5m CMD ["quorate", "ready"]
ENTRYPOINT ["quorate"]
CMD ["node"]
