package grpcquiesce_test

import (
	"context"
	"flag"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/grpcquiesce"
)

func TestMain(m *testing.M) {
	flag.Parse()
	_ = flag.Set("test.parallel", "8") // the tests mostly wait
	goleak.VerifyTestMain(m)
}

// The service of the tests has a call and a stream in both directions, like a generated one.
const (
	methodCall = "/test.Service/Call"
	methodTalk = "/test.Service/Talk"
)

type service struct {
	call func(context.Context) error
	talk func(grpc.ServerStream) error
}

var serviceDesc = grpc.ServiceDesc{
	ServiceName: "test.Service",
	HandlerType: (*any)(nil),
	Methods: []grpc.MethodDesc{{MethodName: "Call", Handler: func(srv any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		request := &emptypb.Empty{}
		if err := decode(request); err != nil {
			return nil, err
		}
		return intercept(ctx, request, &grpc.UnaryServerInfo{Server: srv, FullMethod: methodCall}, func(ctx context.Context, _ any) (any, error) {
			return &emptypb.Empty{}, srv.(*service).call(ctx)
		})
	}}},
	Streams: []grpc.StreamDesc{{StreamName: "Talk", ServerStreams: true, ClientStreams: true, Handler: func(srv any, s grpc.ServerStream) error {
		return srv.(*service).talk(s)
	}}},
}

// echo sends back everything that it receives.
func echo(s grpc.ServerStream) error {
	for {
		m := &emptypb.Empty{}
		if err := s.RecvMsg(m); err != nil {
			return err
		}
		if err := s.SendMsg(m); err != nil {
			return err
		}
	}
}

// instance is an application with a gRPC server and without a cluster. A channel sends its signals.
type instance struct {
	app  *client.App
	addr string
	log  *log
	stop func()
	code chan int
}

func start(t *testing.T, s *service, opts ...grpcquiesce.Option) *instance {
	t.Helper()
	signals, written := make(chan os.Signal, 1), &log{}
	app, err := client.Join("test", client.Addrs("127.0.0.1:1"), client.Signals(signals), client.Grace(10*time.Second), client.LameDuck(400*time.Millisecond),
		client.Logger(slog.New(slog.NewTextHandler(written, nil))))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(app.Close)
	in := &instance{app: app, log: written, addr: freeAddr(t), stop: func() { signals <- syscall.SIGTERM }, code: make(chan int, 1)}
	if err := grpcquiesce.Serve(app, in.addr, func(options ...grpc.ServerOption) *grpc.Server {
		server := grpc.NewServer(options...)
		server.RegisterService(&serviceDesc, s)
		return server
	}, opts...); err != nil {
		t.Fatal(err)
	}
	go func() { in.code <- app.Run() }()
	return in
}

// log is a buffer that can be read during writes.
type log struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *log) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// wait returns the exit code and how long the instance needed.
func (in *instance) wait(t *testing.T) (int, time.Duration) {
	t.Helper()
	since := time.Now()
	select {
	case code := <-in.code:
		return code, time.Since(since)
	case <-time.After(time.Minute):
		t.Fatal("Run does not return")
		return 0, 0
	}
}

func freeAddr(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// dial connects a client without a retry policy to some instances.
func dial(t *testing.T, policy string, addrs ...string) *grpc.ClientConn {
	t.Helper()
	known := manual.NewBuilderWithScheme("test")
	var state resolver.State
	for _, addr := range addrs {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: addr})
	}
	known.InitialState(state)
	conn, err := grpc.Dial("test:///", grpc.WithResolvers(known), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDisableRetry(),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"`+policy+`": {}}]}`))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func call(ctx context.Context, conn *grpc.ClientConn) error {
	return conn.Invoke(ctx, methodCall, &emptypb.Empty{}, &emptypb.Empty{})
}
