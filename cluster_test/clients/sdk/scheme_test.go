package sdk_test

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestCall_WrongSchemeIsSaidAtOnce(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	var asked atomic.Int32
	served := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked.Add(1) })
	plain, secure, alerting := httptest.NewServer(served), httptest.NewTLSServer(served), alerts(t)
	t.Cleanup(func() { plain.Close(); secure.Close() })
	for _, tc := range []struct{ addr, use string }{
		{"https://" + plain.Listener.Addr().String(), "http://" + plain.Listener.Addr().String()},
		{"http://" + secure.Listener.Addr().String(), "https://" + secure.Listener.Addr().String()},
		{"http://" + alerting, "https://" + alerting},
	} {
		late, began := harness.Lateness(t), time.Now()
		err := newClient(t, tc.addr).Call(within(t, patient), http.MethodPost, "/v1/sessions", struct{}{}, nil)
		if !errors.Is(err, client.ErrUnavailable) || !errors.Is(err, client.ErrConfig) || !strings.Contains(err.Error(), "use "+tc.use) {
			t.Errorf("%s: %v", tc.addr, err)
		}
		if took := time.Since(began); took > 3*time.Second+late() {
			t.Errorf("%s: the answer took %s", tc.addr, took)
		}
	}
	if n := asked.Load(); n != 0 {
		t.Errorf("%d requests were served, so the test shows nothing", n)
	}
}

// alerts starts a server that answers requests without TLS as OpenSSL does, with an alert. It returns the address.
func alerts(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Read(make([]byte, 1<<10))
			_, _ = conn.Write([]byte("\x15\x03\x01\x00\x02\x02\x46"))
			_ = conn.Close()
		}
	}()
	return listener.Addr().String()
}

func TestCall_OtherServerIsNotTakenForTheCluster(t *testing.T) {
	pool.Parallel(t)
	other := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(other.Close)
	err := newClient(t, other.URL).Call(within(t, patient), http.MethodGet, "/v1/cluster", nil, nil)
	if want := fmt.Sprintf("answered %d Not Found, and not as a Quiesce node does", http.StatusNotFound); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v", err)
	}
}
