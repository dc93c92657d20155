package binlog

import (
	"bytes"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// greeter returns a source whose server only greets. It asks for an authentication plugin or, without one, hangs up.
func greeter(t *testing.T, plugin string) *Server {
	return greeterWith(t, plugin, plugin, "", func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
}

// greeterWith is greeter for a server that greets with its usual plugin, and then asks for the account's. The address has further options.
func greeterWith(t *testing.T, usualPlugin, plugin, options string, takeAnswer func(net.Conn)) *Server {
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	const capabilities, characterSet, status, moreCapabilities = "\x01\xa2", "\xff", "\x02\x00", "\x08\x00" // 4.1 with plugins
	greeting := slices.Concat([]byte("\x0a8.4.2\x00\x01\x00\x00\x0012345678\x00"+capabilities+characterSet+status+moreCapabilities+"\x15"),
		make([]byte, 10), []byte("123456789012\x00"+usualPlugin+"\x00"))
	demand := []byte("\xfe" + plugin + "\x00")
	var running sync.WaitGroup
	running.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			if plugin != "" { // a client that has hung up needs no answer
				_, _ = conn.Write(append([]byte{byte(len(greeting)), 0, 0, 0}, greeting...))
				_, _ = conn.Read(make([]byte, 1024))
				_, _ = conn.Write(append([]byte{byte(len(demand)), 0, 0, 2}, demand...))
				takeAnswer(conn)
			}
			conn.Close()
		}
	})
	server, err := Open(mysql.Config{Name: "main", DSN: "reader:secret@tcp(" + listener.Addr().String() + ")/shop?tls=false" + options}, &mysql.Source{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close(); listener.Close(); running.Wait() })
	return server
}

func TestLogin_PluginThatTheClientLacksIsNotAnOutage(t *testing.T) {
	t.Parallel()
	for _, plugin := range []string{"mysql_clear_password", "dialog", ""} {
		server := greeter(t, plugin)
		_, asking := server.Look(t.Context())
		_, reading := server.connect(t.Context(), &link{}, Head{}, position{}, 1, "")
		for _, err := range []error{asking, reading} {
			_, unfit := errors.AsType[*UnfitError](err)
			if outage := errors.Is(err, mysql.ErrUnreachable); unfit != (plugin != "") || outage == unfit {
				t.Errorf("with plugin %q: %v", plugin, err)
			}
		}
	}
}

// A local tunnel encrypts the connection, so the address asks for no TLS.
func TestLogin_SendsAClearPasswordOnlyIfTheAddressAllowsIt(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]bool{"": false, "&allowCleartextPasswords=true": true} {
		var gotPassword atomic.Bool
		server := greeterWith(t, "mysql_native_password", "mysql_clear_password", options, func(conn net.Conn) {
			answer := make([]byte, 1024)
			n, _ := conn.Read(answer)
			gotPassword.Store(bytes.Contains(answer[:n], []byte("secret")))
		})

		_, err := server.connect(t.Context(), &link{}, Head{}, position{}, 1, "")
		if got := gotPassword.Load(); got != want {
			t.Errorf("with the options %q, the server has got the password: %t, want %t (%v)", options, got, want, err)
		}
	}
}
