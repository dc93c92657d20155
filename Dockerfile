# The image of the node and the command line: docker build -t quiesce .
# tools/image makes the same one without an engine. It reads ENV, USER, EXPOSE and CMD from here.
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 GOWORK=off go build -trimpath -buildvcs=false -tags=nomsgpack -ldflags='-s -w' -o bin/ ./cmd/quiesce ./cmd/quiesce-node && \
    scripts/licences.sh >bin/THIRD-PARTY-LICENSES && \
    GOWORK=off go -C tools build -o ../bin/image ./image && \
    mkdir -p bin/root && bin/image -layer bin/quiesce bin/quiesce-node LICENSE bin/THIRD-PARTY-LICENSES | tar -xp -C bin/root

FROM scratch
COPY --from=build /src/bin/root/ /
ENV PATH=/usr/local/bin
USER 65532:65532
EXPOSE 7400 7401
CMD ["quiesce-node"]
