# A minimal image that runs the static binary as a non-root user, with no shell or shared libraries.
#   `docker build -t tansu .` builds it.
#   `docker run -p 127.0.0.1:9092:9092 -v tansu-data:/data tansu` runs it.
#   `docker build --target kafka -t tansu-for-apache-kafka:8.0.0 .` builds the image that stands in for Kafka's.
# The image targets the build host's CPU architecture, x64 or arm64 (Apple silicon, Graviton). For a multi-platform
# image, give docker buildx a native builder for each, because the .NET compiler does not run under emulation.
FROM mcr.microsoft.com/dotnet/sdk:10.0 AS build
WORKDIR /tansu
COPY . .
# To use another package feed: docker build --build-arg NUGET_SOURCE=…
ARG NUGET_SOURCE
RUN LOW_MEMORY=yes ./publish program
RUN .ci/image-root /image

FROM build AS build-kafka
RUN apt-get -qq update && packaging/kafka/root /image-kafka

FROM scratch AS kafka
COPY --from=build-kafka /image-kafka /
ENV PATH=/usr/local/bin:/usr/bin:/usr/sbin:/opt/kafka/bin KAFKA_HOME=/opt/kafka LISTEN_ON_ALL_ADDRESSES=true
USER 1000:0
WORKDIR /
# A volume at one of Kafka's paths would hide the data in a volume that is mounted above it, such as /var/lib/kafka.
VOLUME /var/lib/tansu
# No EXPOSE: on Podman, Testcontainers for Node would wait for that port to be published.
HEALTHCHECK --interval=5s --timeout=15s --start-period=60s CMD ["/usr/bin/tansu-health"]
CMD ["/etc/kafka/docker/run"]

FROM scratch
COPY --from=build /image/etc /etc
COPY --from=build /image/usr /usr
COPY --from=build --chown=65532:65532 /image/data /data
COPY --from=build /image/tansu /tansu
# A published port leads to the container's own address, not to its loopback.
ENV LISTEN_ON_ALL_ADDRESSES=true
USER 65532:65532
WORKDIR /data
VOLUME /data
EXPOSE 9092
HEALTHCHECK --interval=30s --timeout=15s --start-period=60s CMD ["/tansu", "health"]
ENTRYPOINT ["/tansu"]
