package grpcquiesce_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quiescehq/quiesce/client/grpcquiesce"
)

func TestCalls_WithAServerErrorAreCounted(t *testing.T) {
	t.Parallel()
	results := make(chan error, 1)
	in := start(t, &service{call: func(context.Context) error { return <-results }})
	conn := dial(t, "pick_first", in.addr)

	for _, result := range []error{nil, status.Error(codes.NotFound, ""), status.Error(codes.Internal, ""), errors.New("plain")} {
		results <- result
		if err := call(t.Context(), conn); status.Code(err) != status.Code(result) {
			t.Fatalf("the call returns %v, want %v", err, result)
		}
	}

	metrics := httptest.NewRecorder()
	in.app.Metrics().ServeHTTP(metrics, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for _, want := range []string{"\nquiesce_app_requests_answered_total 4\n", "\nquiesce_app_requests_failed_total 2\n"} {
		if !strings.Contains(metrics.Body.String(), want) {
			t.Errorf("the metrics lack %q:\n%s", want, metrics.Body)
		}
	}
	in.stop()
	in.wait(t)
}

func TestCalls_ThatPanicAreCountedAsFailed(t *testing.T) {
	t.Parallel()
	in := start(t, &service{})
	unary, _ := grpcquiesce.Interceptors(in.app)
	func() {
		defer func() { _ = recover() }() // as an outer interceptor would
		_, _ = unary(t.Context(), nil, &grpc.UnaryServerInfo{FullMethod: methodCall}, func(context.Context, any) (any, error) { panic("a bug") })
	}()

	metrics := httptest.NewRecorder()
	in.app.Metrics().ServeHTTP(metrics, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if want := "\nquiesce_app_requests_failed_total 1\n"; !strings.Contains(metrics.Body.String(), want) {
		t.Errorf("the metrics lack %q:\n%s", want, metrics.Body)
	}
	in.stop()
	in.wait(t)
}

func TestServe_ADeadlockedCallWhoseCallerHasGoneHoldsUpNoDrain(t *testing.T) {
	t.Parallel()
	ctx, leave := context.WithCancel(t.Context())
	in := start(t, &service{call: func(context.Context) error {
		leave()
		<-t.Context().Done()
		return nil
	}}, grpcquiesce.Reads(methodCall))
	if err := call(ctx, dial(t, "pick_first", in.addr)); status.Code(err) != codes.Canceled {
		t.Fatalf("the call returns %v, want that it is canceled", err)
	}

	if err := in.app.Drain(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	if code, _ := in.wait(t); code != 0 {
		t.Errorf("the exit code is %d, want 0:\n%s", code, in.log)
	}
}
