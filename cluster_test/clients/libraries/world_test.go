package libraries

import (
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	patient  = time.Minute
	products = 50
)

func TestMain(m *testing.M) {
	gin.SetMode(gin.TestMode)
	os.Exit(harness.Main(m))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// world is a database with the shop's tables, and a Redis of its own.
type world struct {
	*testing.T
	dsn    string
	db     *sql.DB
	server *services.RedisServer
	redis  *redis.Client
}

func newWorld(t *testing.T) *world {
	w := &world{T: t, dsn: services.Require(t).MySQLDSN, server: services.OwnRedis(t)}
	var err error
	w.db, err = sql.Open("mysql", w.dsn)
	must(t, err)
	w.redis = redis.NewClient(&redis.Options{Addr: w.server.Addr})
	t.Cleanup(func() { _, _ = w.db.Close(), w.redis.Close() })
	w.exec("CREATE TABLE products (id INT PRIMARY KEY AUTO_INCREMENT, stock INT NOT NULL)")
	w.exec("CREATE TABLE views (id INT PRIMARY KEY AUTO_INCREMENT, product TEXT)")
	w.exec("INSERT INTO products (stock) VALUES (0)" + strings.Repeat(", (0)", products-1))
	return w
}

func (w *world) exec(statement string, args ...any) {
	w.Helper()
	services.Exec(w, w.db, statement, args...)
}

func (w *world) number(query string, args ...any) int {
	w.Helper()
	return services.Value[int](w, w.db, query, args...)
}

func (w *world) startNodes(n int) *harness.Cluster {
	return harness.Start(w.T, harness.Options{Nodes: n, MySQL: w.dsn, Binlog: w.dsn, Redis: w.server.Addr})
}

// service is a running program.
type service struct {
	*harness.Process
	t    *testing.T
	addr string
}

func (w *world) startShop(variables ...string) *service {
	return w.start(harness.Build(w.T, "", "cluster_test/clients/libraries/shop"), variables...)
}

func (w *world) start(program string, variables ...string) *service {
	s := &service{t: w.T, addr: harness.FreeAddr(w.T)}
	variables = append([]string{"ADDR=" + s.addr, "MYSQL_DSN=" + w.dsn, "REDIS_ADDR=" + w.server.Addr, "GIN_MODE=release"}, variables...)
	s.Process = harness.Exec(w.T, program, filepath.Join(w.TempDir(), "log"), variables)
	w.Cleanup(func() {
		if output := s.Output(); w.Failed() {
			w.Log(output[max(0, len(output)-5000):])
		}
	})
	harness.Eventually(w, patient, "a ready service", func() error {
		_, err := s.send(http.MethodGet, "/readyz")
		return err
	})
	return s
}

var web = &http.Client{Timeout: patient, Transport: &http.Transport{MaxIdleConnsPerHost: 32}}

// send returns an error unless the status is 200.
func (s *service) send(method, path string) (string, error) {
	request, err := http.NewRequest(method, "http://"+s.addr+path, nil)
	if err != nil {
		return "", err
	}
	answer, err := web.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %s", method, path, answer.Status, body)
	}
	return string(body), err
}

func (s *service) stop(want int) {
	s.t.Helper()
	must(s.t, s.Signal(syscall.SIGTERM))
	if code := s.Wait(s.t, patient); code != want {
		s.t.Errorf("exit code %d, want %d", code, want)
	}
}

func awaitText(t *testing.T, output func() string, text string) {
	t.Helper()
	harness.Eventually(t, patient, text, func() error {
		if !strings.Contains(output(), text) {
			return errors.New(output())
		}
		return nil
	})
}

// logText is the log of an instance in the test's own process.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func join(t *testing.T, config client.Config) (*client.App, *logText) {
	log := &logText{}
	app, err := client.Join("shop", client.With(config), client.Signals(nil), client.LameDuck(0), client.Logger(slog.New(slog.NewTextHandler(log, nil))))
	must(t, err)
	t.Cleanup(app.Close)
	return app, log
}

// noCluster returns the configuration of an instance whose cluster is away.
func noCluster(t *testing.T) client.Config {
	return client.Config{Addrs: []string{harness.FreeAddr(t)}}
}
