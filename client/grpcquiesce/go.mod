module github.com/quiescehq/quiesce/client/grpcquiesce

go 1.26.0

replace github.com/quiescehq/quiesce/client => ..

require (
	github.com/quiescehq/quiesce/client v0.0.0
	go.uber.org/goleak v1.3.0
	google.golang.org/grpc v1.56.3
	google.golang.org/protobuf v1.34.1
)

require (
	github.com/golang/protobuf v1.5.3 // indirect
	golang.org/x/net v0.25.0 // indirect
	golang.org/x/sys v0.20.0 // indirect
	golang.org/x/text v0.39.0 // indirect
	google.golang.org/genproto v0.0.0-20230410155749-daa745c078e1 // indirect
)
