# An image of the chaos program. The Kafka image is in images/kafka.
FROM rust:1-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo install --locked --path . --root /out

FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates libssl3 zlib1g \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 1000 --home-dir /work --create-home chaos
COPY --from=build /out/bin/chaos /usr/local/bin/chaos
USER 1000
# Results and journals are written here. Mount it, so that they outlive the container.
WORKDIR /work
ENV HOME=/work
ENTRYPOINT ["chaos"]
