package client

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"
	"time"
)

// serveTLS runs a server as Run does, with a certificate, and returns its address and a client that trusts it.
func serveTLS(t *testing.T, server *http.Server) (string, *http.Client) {
	donor := httptest.NewUnstartedServer(nil)
	donor.EnableHTTP2 = true
	donor.StartTLS()
	t.Cleanup(donor.Close)

	server.Addr, server.TLSConfig = "127.0.0.1:0", &tls.Config{Certificates: donor.TLS.Certificates}
	s, err := listen([]*http.Server{server})
	if err != nil {
		t.Fatal(err)
	}
	s.serve(func(err error) { t.Error(err) })
	t.Cleanup(s.abort)
	return s.open[0].Addr().String(), donor.Client()
}

func TestServers_ServeOnlyTLSWithACertificate(t *testing.T) {
	t.Parallel()
	addr, caller := serveTLS(t, &http.Server{Handler: newGateApp(t).Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))})

	for scheme, want := range map[string]int{"https": http.StatusOK, "http": http.StatusBadRequest} {
		response, err := caller.Get(scheme + "://" + addr)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("over %s, got the status %d, want %d", scheme, response.StatusCode, want)
		}
	}
}

func TestServers_NoticeATimeoutAndADepartureOverTLS(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells of a departure")
	}
	admitted := make(chan *visit)
	addr, caller := serveTLS(t, &http.Server{WriteTimeout: abandonedAfter, ReadTimeout: time.Hour,
		Handler: newGateApp(t).Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			admitted <- visitOf(r.Context())
			<-t.Context().Done()
		}))})

	conn, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: caller.Transport.(*http.Transport).TLSClientConfig.RootCAs})
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}")
	v := <-admitted
	await := func(what string, isNoticed func() bool) {
		for deadline := time.Now().Add(time.Minute); !isNoticed(); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%s is not noticed", what)
			}
		}
	}

	await("the WriteTimeout", func() bool { return v.hasPassedWriteTimeout(time.Now()) })
	if v.hasLostCaller() {
		t.Error("the request has lost a caller that still waits")
	}
	_ = conn.NetConn().Close()
	await("the caller's departure", v.hasLostCaller)
}
