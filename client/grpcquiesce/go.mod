module github.com/quiescehq/quiesce/client/grpcquiesce

go 1.27.0

replace github.com/quiescehq/quiesce/client => ..

require (
	github.com/quiescehq/quiesce/client v0.0.0
	go.uber.org/goleak v1.3.0
	google.golang.org/grpc v1.86.0
	google.golang.org/protobuf v1.36.12
)

require (
	golang.org/x/net v0.64.0 // indirect
	golang.org/x/sys v0.50.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20260921155816-b14227669459 // indirect
)
