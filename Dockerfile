# An image with only the broker: no shell, no libraries, and a user without root's rights.
#   `docker build -t tansu .` builds it.
#   `docker run -p 127.0.0.1:9092:9092 -v tansu-data:/data tansu` runs it.
# The image is for the processor of the machine that builds it, x64 or arm64 (Apple silicon, Graviton). For an image
# with both, give docker buildx a builder of each kind, because .NET's compiler does not run in an emulator.
FROM mcr.microsoft.com/dotnet/sdk:10.0 AS build
WORKDIR /tansu
COPY . .
# To use another package feed: docker build --build-arg NUGET_SOURCE=…
ARG NUGET_SOURCE
RUN ./publish program
RUN .ci/image-root /image

FROM scratch
COPY --from=build /image/etc /etc
COPY --from=build /image/usr /usr
COPY --from=build --chown=65532:65532 /image/data /data
COPY --from=build /image/tansu /tansu
USER 65532:65532
WORKDIR /data
VOLUME /data
EXPOSE 9092
ENTRYPOINT ["/tansu"]
