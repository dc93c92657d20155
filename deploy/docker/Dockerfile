# A service that uses the SDK. Docker sends SIGTERM, and SIGKILL 10 s later. For more time:
#   docker run --stop-timeout 40 --env QUIESCE_GRACE=38s ...
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -o /shop .

FROM gcr.io/distroless/static-debian12
COPY --from=build /shop /shop
# Less than the time until SIGKILL.
ENV QUIESCE_GRACE=9s
# With brackets: without them a shell is started, which gets the signal and does not pass it on.
ENTRYPOINT ["/shop"]
