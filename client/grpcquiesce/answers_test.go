package grpcquiesce_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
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
