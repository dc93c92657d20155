package address_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-mysql-org/go-mysql/client"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/node/config"
)

const (
	ownName   = "127.0.0.1"
	otherName = "other.example"

	// nameAdvice is in the error for a certificate of another host.
	nameAdvice = "ssl_check_hostname=false"
)

// trusts reports whether an address accepts a self-signed certificate for a host.
func (w wish) trusts(host string) bool {
	knowsAuthority := strings.Contains(w.address, "{ca}")
	switch w.mode {
	case identity:
		return knowsAuthority && host == ownName
	case verifyCA:
		return knowsAuthority
	}
	return true
}

// says reports whether the cause of a failed connection has this text.
func says(err error, text string) bool {
	failure := address.FailureOf(err)
	return failure != nil && strings.Contains(failure.Text, text)
}

// startMySQL starts a server with the certificate of files, or without TLS if files is nil.
func startMySQL(t *testing.T, files *services.Certificates) address.MySQL {
	t.Helper()
	own := services.Own(t)
	server, err := mysql.ParseAddress(own.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	account := openAccount(t, mysql.Config{DSN: own.MySQLDSN})
	id, err := account.Identity(t.Context())
	if err = errors.Join(err, account.Close()); err != nil {
		t.Fatal(err)
	}
	own.StopMySQL()
	switch {
	case files != nil:
		own.StartMySQLWith("--ssl-ca="+files.Cert, "--ssl-cert="+files.Cert, "--ssl-key="+files.Key)
	case id.Flavour == "mariadb":
		own.StartMySQLWith("--skip-ssl")
	default:
		own.StartMySQLWith("--tls-version=")
	}
	return server
}

func openAccount(t *testing.T, cfg mysql.Config) *mysql.Account {
	t.Helper()
	cfg.Name = "main"
	cfg.DialTimeout = time.Minute
	cfg.QueryTimeout = time.Minute
	account, err := mysql.OpenAccount(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return account
}

const selectCipher = "SHOW SESSION STATUS LIKE 'Ssl_cipher'"

// mysqlWays has the ways in which a node connects with an address. Each returns the cipher of its connection.
var mysqlWays = map[string]func(*testing.T, mysql.Config, address.MySQL) (string, error){
	"the pool": func(t *testing.T, cfg mysql.Config, _ address.MySQL) (string, error) {
		return cipherOfPool(t, cfg)
	},
	"a replica": func(t *testing.T, cfg mysql.Config, server address.MySQL) (string, error) {
		cfg.DSN = strings.Replace(cfg.DSN, server.Addr, otherName+":1", 1) // the primary, to which nothing connects
		cfg.Host = server.Addr
		return cipherOfPool(t, cfg)
	},
	"the binary log": func(t *testing.T, cfg mysql.Config, _ address.MySQL) (string, error) {
		return cipherOfLogin(t, cfg)
	},
}

func cipherOfPool(t *testing.T, cfg mysql.Config) (cipher string, err error) {
	account := openAccount(t, cfg)
	defer account.Close()
	err = account.Each(t.Context(), selectCipher, nil, func(cell map[string]string) { cipher = cell["value"] })
	return cipher, err
}

// cipherOfLogin connects with the library and the login that the reader of the binary log uses.
func cipherOfLogin(t *testing.T, cfg mysql.Config) (string, error) {
	account := openAccount(t, cfg)
	defer account.Close()
	login, err := account.Login(t.Context())
	if err != nil {
		return "", err
	}
	var dialer net.Dialer
	conn, err := client.ConnectWithDialer(t.Context(), login.Network, login.Address, login.User, login.Password, "", dialer.DialContext,
		func(c *client.Conn) error {
			c.SetTLSConfig(login.TLS)
			return nil
		})
	if err != nil {
		return "", err
	}
	defer conn.Close()
	answer, err := conn.Execute(selectCipher)
	if err != nil {
		return "", err
	}
	return answer.GetString(0, 1)
}

func TestMySQL_WithoutTLSIsReachedOnlyIfTheAddressAllowsIt(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	server := startMySQL(t, nil)
	files := services.NewCertificates(t)
	setting := &tls.Config{MinVersion: tls.VersionTLS12}
	for _, w := range mysqlWishes {
		dsn := w.at(server, files)
		allowed := w.mode <= preferred
		for way, connect := range mysqlWays {
			if cipher, err := connect(t, mysql.Config{DSN: dsn}, server); (err == nil) != allowed || cipher != "" {
				t.Errorf("%s, %s: cipher %q, %v", w, way, cipher, err)
			}
			if _, err := connect(t, mysql.Config{DSN: dsn, TLS: setting}, server); err == nil {
				t.Errorf("%s, %s: the address has overridden the tls setting", w, way)
			}
		}
		if _, err := cipherOfPool(t, mysql.Config{DSN: dsn}); !allowed && !says(err, "offers no TLS") {
			t.Errorf("%s fails for another reason: %v", w, err)
		}
	}
}

func TestMySQL_WithTLSIsReachedOnlyIfTheAddressTrustsIt(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for _, host := range []string{ownName, otherName} {
		t.Run(host, func(t *testing.T) {
			t.Parallel()
			files := services.NewCertificatesFor(t, host)
			server := startMySQL(t, &files)
			for _, w := range mysqlWishes {
				cfg := mysql.Config{DSN: w.at(server, files)}
				encrypted := w.trusts(host) && w.mode >= preferred
				for way, connect := range mysqlWays {
					if cipher, err := connect(t, cfg, server); (err == nil) != w.trusts(host) || (cipher != "") != encrypted {
						t.Errorf("%s, %s: cipher %q, %v", w, way, cipher, err)
					}
				}
				if w.mode != identity || !w.trusts(ownName) || host == ownName {
					continue
				}
				if _, err := cipherOfPool(t, cfg); !says(err, nameAdvice) {
					t.Errorf("%s fails for another reason: %v", w, err)
				}
			}
		})
	}
}

// reachRedis sends commands to a target that has this address in the configuration.
func reachRedis(t *testing.T, addr string) error {
	resolved, _, err := config.TargetConfig{Addr: addr}.Resolved()
	if err != nil {
		return err
	}
	cfg, err := resolved.Redis("cache")
	if err != nil {
		return err
	}
	target, err := rediscache.Open(cfg)
	if err != nil {
		return err
	}
	defer target.Close()
	_, err = target.Latency(t.Context())
	return err
}

// awaitRedis waits until a target is reached, because the time for one attempt is short.
func awaitRedis(t *testing.T, addr string) {
	t.Helper()
	harness.Eventually(t, time.Minute, "a connection with "+addr, func() error { return reachRedis(t, addr) })
}

// expectRedis checks that exactly the allowed addresses reach a server. The others are tried at once, because a Redis
// without TLS may leave a handshake unanswered.
func expectRedis(t *testing.T, addr string, files services.Certificates, allowed func(wish) bool) {
	t.Helper()
	var refused sync.WaitGroup
	defer refused.Wait()
	for _, w := range redisWishes {
		text := w.at(address.MySQL{Addr: addr}, files)
		if allowed(w) {
			awaitRedis(t, text)
			continue
		}
		refused.Go(func() {
			if reachRedis(t, text) == nil {
				t.Errorf("%s has reached the server", w)
			}
		})
	}
}

func TestRedis_WithoutTLSIsReachedOnlyIfTheAddressAllowsIt(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	expectRedis(t, server.Addr, services.NewCertificates(t), func(w wish) bool { return w.mode <= disabled })
}

func TestRedis_WithTLSIsReachedOnlyIfTheAddressTrustsIt(t *testing.T) {
	t.Parallel()
	tier.Servers(t)
	for _, host := range []string{ownName, otherName} {
		t.Run(host, func(t *testing.T) {
			t.Parallel()
			files := services.NewCertificatesFor(t, host)
			addr := harness.FreeAddr(t)
			_, port, _ := strings.Cut(addr, ":")
			services.OwnRedis(t, "--tls-port", port, "--tls-cert-file", files.Cert, "--tls-key-file", files.Key,
				"--tls-ca-cert-file", files.Cert, "--tls-auth-clients", "no")
			expectRedis(t, addr, files, func(w wish) bool { return w.mode >= required && w.trusts(host) })
			if host == ownName {
				return
			}
			harness.Eventually(t, time.Minute, "the advice on the name", func() error {
				if err := reachRedis(t, "rediss://"+addr+"?ssl_ca_certs="+files.Cert); !says(err, nameAdvice) {
					return fmt.Errorf("the result is %v", err)
				}
				return nil
			})
		})
	}
}

func TestRedis_OptionsLeadThroughSentinelsAndClustersWithoutLosingTLS(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	sentinels := services.OwnSentinels(t)
	cluster := services.OwnCluster(t)
	for _, addr := range []string{
		"redis://" + sentinels.Addrs[0] + "?redis_sentinel=" + sentinels.Name + "&dbindex=3",
		"redis://" + cluster.Addrs[0] + "?redis_cluster=1",
	} {
		awaitRedis(t, addr)
		if reachRedis(t, addr+"&scheme=tls") == nil {
			t.Errorf("%s is reached without TLS", addr)
		}
	}
}
