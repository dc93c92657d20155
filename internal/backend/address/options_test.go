package address_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// wish is an address with options about TLS, the driver from which they come, and the mode that it must have. The address
// has placeholders for the server and for the files.
type wish struct {
	driver, address string
	mode            address.Mode
}

const (
	unsaid    = address.Unsaid
	disabled  = address.Disabled
	preferred = address.Preferred
	required  = address.Required
	verifyCA  = address.VerifyCA
	identity  = address.VerifyIdentity

	mysqlURL   = "mysql://{account}@{host}/{database}?"
	pyMySQL    = "mysql+pymysql://{account}@{host}/{database}?"
	mysqliURL  = "mysqli://{account}@{host}/{database}?"
	jdbcMySQL  = "jdbc:mysql://{account}@{host}/{database}?"
	jdbcMaria  = "jdbc:mariadb://{account}@{host}/{database}?"
	goDSN      = "{account}@tcp({host})/{database}?"
	dotNet     = "Server={host};Database={database};Uid={user};Pwd={password};"
	redisURL   = "redis://{host}?"
	redisTLS   = "rediss://{host}?"
	mixed      = "several drivers"
	noDriver   = "no driver"
	sqlAlchemy = "SQLAlchemy with PyMySQL"
)

var mysqlWishes = []wish{
	{"mysql", mysqlURL, preferred},
	{"mysql", mysqlURL + "ssl-mode=DISABLED", disabled},
	{"mysql", mysqlURL + "ssl-mode=PREFERRED", preferred},
	{"mysql", mysqlURL + "ssl-mode=REQUIRED", required},
	{"mysql", mysqlURL + "ssl-mode=VERIFY_CA", verifyCA},
	{"mysql", mysqlURL + "ssl-mode=VERIFY_CA&ssl-ca={ca}", verifyCA},
	{"mysql", mysqlURL + "ssl-mode=VERIFY_IDENTITY&ssl-ca={ca}", identity},
	{"mysql", mysqlURL + "ssl-mode=REQUIRED&ssl-ca={ca}", verifyCA},
	{"mysql", mysqlURL + "ssl-mode=DISABLED&ssl-ca={ca}", disabled},
	{"mariadb", mysqlURL + "ssl-verify-server-cert&ssl-ca={ca}", identity},
	{"mariadb", mysqlURL + "ssl-verify-server-cert=0", preferred},
	{"dj-database-url", mysqlURL + "ssl-ca={ca}", identity},
	{"dj-database-url", mysqlURL + "sslmode=require", required},
	{"mysqlclient", mysqlURL + "ssl=True", identity},
	{"mysqlclient", mysqlURL + "ssl_mode=REQUIRED", required},

	{sqlAlchemy, pyMySQL + "ssl_ca={ca}", identity},
	{sqlAlchemy, pyMySQL + "ssl_ca=", preferred},
	{sqlAlchemy, pyMySQL + "ssl_ca={ca}&ssl_check_hostname=false", verifyCA},
	{sqlAlchemy, pyMySQL + "ssl_ca={ca}&ssl_check_hostname=true", identity},
	{sqlAlchemy, pyMySQL + "ssl_ca={ca}&ssl=false", identity},
	{sqlAlchemy, pyMySQL + "ssl_check_hostname=false", required},
	{sqlAlchemy, pyMySQL + "ssl_check_hostname=true", identity},
	{sqlAlchemy, pyMySQL + "ssl_cipher=HIGH", required},
	{sqlAlchemy, pyMySQL + "ssl_cert={cert}&ssl_key={key}", required},
	{sqlAlchemy, pyMySQL + "ssl_verify_cert=false", required},
	{sqlAlchemy, pyMySQL + "ssl_verify_identity=false", required},
	{"PyMySQL", pyMySQL + "ssl_disabled=true", disabled},
	{"PyMySQL", pyMySQL + "ssl_disabled=true&ssl_ca={ca}", disabled},
	{"PyMySQL", pyMySQL + "ssl_disabled=false", preferred},
	{"PyMySQL", pyMySQL + "ssl_disabled=", preferred},
	{"mysql-connector-python", mysqlURL + "ssl_ca={ca}&ssl_verify_cert=true", verifyCA},
	{"mysql-connector-python", mysqlURL + "ssl_ca={ca}&ssl_verify_cert=false", required},
	{"mysql-connector-python", mysqlURL + "ssl_ca={ca}&ssl_verify_cert=true&ssl_verify_identity=true", identity},
	{"mysql-connector-python", mysqlURL + "ssl_ca={ca}&ssl_verify_identity=false", verifyCA},

	{"mysql2 for Ruby", mysqlURL + "sslverify=true", identity},
	{"mysql2 for Ruby", mysqlURL + "sslverify=true&sslca={ca}", identity},
	{"mysql2 for Ruby", mysqlURL + "sslverify=true&sslca={ca}&ssl_check_hostname=false", verifyCA},
	{"mysql2 for Ruby", mysqlURL + "sslverify=false", required},
	{"mysql2 for Ruby", mysqlURL + "sslverify=false&sslca={ca}", required},
	{"mysql2 for Ruby", mysqlURL + "sslcipher=HIGH", required},
	{"mysql2 for Ruby", mysqlURL + "tls_cipher=HIGH", required},
	{"mysql2 for Ruby", mysqlURL + "tls_mode=verify_ca&tls_ca={ca}&tls_cert={cert}&tls_key={key}", verifyCA},
	{"trilogy", mysqlURL + "ssl_mode=0", disabled},
	{"trilogy", mysqlURL + "ssl_mode=1&ssl_ca={ca}", identity},

	{"mysql2 for Node.js", mysqlURL + "ssl=false", disabled},
	{"mysql2 for Node.js", mysqlURL + "ssl={}", identity},
	{"mysql2 for Node.js", mysqlURL + `ssl={"rejectUnauthorized":true,"verifyIdentity":true}`, identity},
	{"mysql2 for Node.js", mysqlURL + `ssl={"rejectUnauthorized":null}`, identity},
	{"mysql2 for Node.js", mysqlURL + `ssl={"rejectUnauthorized":false,"minVersion":"TLSv1.2"}`, required},
	{"Prisma", mysqlURL + "sslcert={ca}", identity},
	{"Prisma", mysqlURL + "sslaccept=strict", identity},
	{"Prisma", mysqlURL + "sslaccept=strict&sslcert={ca}", identity},
	{"Prisma", mysqlURL + "sslaccept=accept_invalid_certs", required},
	{"Prisma", mysqlURL + "sslaccept=accept_invalid_certs&sslcert={ca}", required},
	{"Prisma", mysqlURL + "sslaccept=lenient", identity},

	{"Doctrine with mysqli", mysqliURL + "ssl_ca=", preferred},
	{"Doctrine with mysqli", mysqliURL + "ssl_cipher=HIGH", identity},
	{"Doctrine with mysqli", mysqliURL + "ssl_cert={cert}&ssl_key={key}", identity},
	{"Doctrine with mysqli", mysqliURL + "ssl_ca={ca}&sslmode=disable", identity},
	{"Doctrine with mysqli", mysqlURL + "driver=mysqli&ssl_ca={ca}&sslmode=require", identity},

	{"Connector/J", jdbcMySQL + "useSSL=false", disabled},
	{"Connector/J", jdbcMySQL + "useSSL=false&verifyServerCertificate=false&enabledTLSProtocols=TLSv1.2", disabled},
	{"Connector/J", jdbcMySQL + "useSSL=true", required},
	{"Connector/J", jdbcMySQL + "requireSSL=true", required},
	{"Connector/J", jdbcMySQL + "requireSSL=false", preferred},
	{"Connector/J", jdbcMySQL + "verifyServerCertificate=true", verifyCA},
	{"Connector/J", jdbcMySQL + "verifyServerCertificate=false", preferred},
	{"Connector/J", jdbcMySQL + "tlsVersions=TLSv1.3", preferred},
	{"MariaDB Connector/J", jdbcMaria + "sslMode=disable", disabled},
	{"MariaDB Connector/J", jdbcMaria + "sslMode=trust", required},
	{"MariaDB Connector/J", jdbcMaria + "sslMode=verify-ca&serverSslCert={ca}", verifyCA},
	{"MariaDB Connector/J", jdbcMaria + "sslMode=verify-full&serverSslCert={ca}", identity},
	{"MariaDB Connector/J", jdbcMaria + "sslMode=true", identity},
	{"MariaDB Connector/J", jdbcMaria + "useSsl=false&serverSslCert={ca}", disabled},
	{"MariaDB Connector/J", jdbcMaria + "useSsl=true&serverSslCert={ca}", identity},
	{"MariaDB Connector/J", jdbcMaria + "useSsl=true&trustServerCertificate=true", required},
	{"MariaDB Connector/J", jdbcMaria + "useSsl=true&serverSslCert={ca}&disableSslHostnameVerification=true", verifyCA},
	{"MariaDB Connector/J", "JDBC:MariaDB://{account}@{host}/{database}?useSSL=true", identity},
	{"MySqlConnector", dotNet + "SslMode=None", disabled},
	{"MySqlConnector", dotNet + "SSL Mode=Required", required},
	{"MySqlConnector", dotNet + "SslMode=VerifyCA;CACertificateFile={ca}", verifyCA},
	{"MySqlConnector", dotNet + "SslMode=VerifyFull;SslCa={ca}", identity},

	{"go-sql-driver", goDSN, preferred},
	{"go-sql-driver", goDSN + "tls=", preferred},
	{"go-sql-driver", goDSN + "tls=false", disabled},
	{"go-sql-driver", goDSN + "tls=preferred", preferred},
	{"go-sql-driver", goDSN + "tls=Skip-Verify", required},
	{"go-sql-driver", goDSN + "tls=skip-verify&allowFallbackToPlaintext=true", preferred},
	{"go-sql-driver", goDSN + "tls=1", identity},
	{"go-sql-driver", goDSN + "tls=true&allowFallbackToPlaintext=true", identity},
	{"go-sql-driver", goDSN + "tls=true&tls=false", identity},
	{"go-sql-driver", goDSN + "tls=skip-verify&tls=preferred", required},

	{mixed, goDSN + "tls=preferred&ssl-mode=REQUIRED", required},
	{mixed, goDSN + "ssl-mode=REQUIRED&allowFallbackToPlaintext=true", required},
	{mixed, goDSN + "ssl-mode=REQUIRED&ssl-mode=DISABLED", required},
	{mixed, goDSN + "ssl", identity},
	{mixed, goDSN + "tls=true&ssl-ca={ca}", identity},
	{mixed, mysqlURL + "SSL-MODE=required&ssl-mode=disabled", required},
	{mixed, mysqlURL + "useSSL=false&requireSSL=true", required},
	{mixed, mysqlURL + "ssl_disabled=true&sslverify=true", identity},
	{mixed, mysqlURL + "ssl-mode=VERIFY_IDENTITY&ssl_ca={ca}&ssl_check_hostname=false", identity},
	{mixed, mysqlURL + "ssl_ca={ca}&ssl_ca=", identity},
	{mixed, mysqlURL + "ssl_ca={ca}&sslverify=true&sslverify=false", identity},
	{mixed, mysqlURL + "ssl=true&trustServerCertificate=", identity},
	{noDriver, mysqlURL + "Encrypt=yes", identity},
	{noDriver, mysqlURL + "secure=false", preferred},
	{noDriver, "mysql+ssl://{account}@{host}/{database}", identity},
}

var redisWishes = []wish{
	{"every driver", redisURL, unsaid},
	{"every driver", redisTLS, identity},
	{"redis-py", redisTLS + "ssl_ca_certs={ca}", identity},
	{"redis-py", redisTLS + "ssl_ca_certs={ca}&ssl_check_hostname=False", verifyCA},
	{"redis-py", redisTLS + "ssl_ca_certs={ca}&ssl_cert_reqs=optional", identity},
	{"redis-py", redisTLS + "ssl_ca_certs={ca}&ssl_cert_reqs=required&ssl_cert_reqs=none", identity},
	{"redis-py", redisTLS + "ssl_ca_certs={ca}&ssl_cert_reqs=none", required},
	{"redis-py", redisTLS + "ssl_cert_reqs=CERT_NONE", required},
	{"redis-py", redisTLS + "ssl_cert_reqs=", identity},
	{"redis-py", redisURL + "ssl_ca_certs={ca}", identity},
	{"redis-py", redisURL + "ssl_certfile={cert}&ssl_keyfile={key}", identity},
	{"redis-py", redisURL + "ssl_check_hostname=false", verifyCA},
	{"redis-py", redisURL + "ssl_ciphers=HIGH", identity},
	{"Predis", "tls://{host}", identity},
	{"Predis", redisURL + "scheme=tls", identity},
	{"Predis", redisURL + "scheme=REDISS&cafile={ca}", identity},
	{"Predis", redisURL + "scheme=tcp", unsaid},
	{"Predis", redisTLS + "scheme=tcp", identity},
	{"Laravel", redisURL + "driver=tls", identity},
	{"Laravel", redisURL + "driver=phpredis", unsaid},
	{"ioredis", redisURL + "tls=true", identity},
	{"ioredis", redisURL + "tls", identity},
	{"Lettuce", redisTLS + "verifyPeer=NONE", required},
	{"Lettuce", redisTLS + "verifyPeer=CA&ssl-ca={ca}", verifyCA},
	{"Lettuce", redisTLS + "verifyPeer=FULL&ssl-ca={ca}", identity},
	{"go-redis", redisTLS + "skip_verify=true", required},
	{"go-redis", redisTLS + "skip_verify=false", identity},
	{"go-redis", redisTLS + "skip_verify=", identity},
	{"go-redis", redisTLS + "skip_verify=false&skip_verify=true", identity},
	{"StackExchange.Redis", "{host},ssl=True", identity},
	{"StackExchange.Redis", "{host},ssl=False,sslProtocols=Tls12", disabled},
	{mixed, redisTLS + "ssl=false", identity},
	{mixed, redisURL + "useSSL=true", identity},
	{mixed, redisURL + "verify_peer=1&cafile={ca}", identity},
	{mixed, redisURL + "ssl-mode=REQUIRED&ssl-cert={cert}&ssl-key={key}", required},
	{mixed, redisURL + "ssl-mode=VERIFY_CA&ssl-ca={ca}", verifyCA},
}

// at returns the address for a server. The certificate of files is its own authority.
func (w wish) at(server address.MySQL, files services.Certificates) string {
	return strings.NewReplacer("{account}", server.User+":"+server.Password, "{user}", server.User, "{password}", server.Password,
		"{host}", server.Addr, "{database}", server.Database, "{ca}", files.Cert, "{cert}", files.Cert, "{key}", files.Key).Replace(w.address)
}

func (w wish) String() string { return w.address + " (" + w.driver + ")" }

var anyServer = address.MySQL{User: "u", Password: "p", Addr: "server:1", Database: "shop"}

func TestMySQL_EachOptionHasAtLeastTheModeOfItsDriver(t *testing.T) {
	t.Parallel()
	files := services.NewCertificates(t)
	for _, w := range mysqlWishes {
		got, err := mysql.ParseAddress(w.at(anyServer, files))
		if err != nil || got.Mode != w.mode {
			t.Errorf("%s has the mode %q, want %q: %v", w, got.Mode, w.mode, err)
		}
		if w.mode == unsaid { // a URL cannot say that
			continue
		}
		if again, err := mysql.ParseAddress(got.URL()); err != nil || again.Encryption != got.Encryption {
			t.Errorf("%s is written as %s, which is read as %+v: %v", w, got.URL(), again.Encryption, err)
		}
	}
}

func TestRedis_EachOptionHasAtLeastTheModeOfItsDriver(t *testing.T) {
	t.Parallel()
	files := services.Certificates{Cert: "/cert.pem", Key: "/key.pem"}
	for _, w := range redisWishes {
		got, err := address.ParseRedis(w.at(anyServer, files), "")
		if err != nil || got.Mode != w.mode {
			t.Errorf("%s has the mode %q, want %q: %v", w, got.Mode, w.mode, err)
		}
		if again, err := address.ParseRedis(got.URL(), ""); err != nil || again.Encryption != got.Encryption {
			t.Errorf("%s is written as %s, which is read as %+v: %v", w, got.URL(), again.Encryption, err)
		}
	}
}

func TestParse_DoesNotTrustTheCertificateOfTheClient(t *testing.T) {
	t.Parallel()
	got, err := address.ParseRedis("rediss://cache?ssl_certfile=/both.pem", "")
	if want := (address.Encryption{Mode: identity, Cert: "/both.pem", Key: "/both.pem"}); err != nil || got.Encryption != want {
		t.Errorf("got %+v, %v; want %+v", got.Encryption, err, want)
	}
}

func TestParse_RefusesAnOptionAboutTLSThatItCannotHonour(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]string{
		"ssl_capath=/hunter2":                "cannot be honoured",
		"ssl_crl=/hunter2":                   "cannot be honoured",
		"sslidentity=/hunter2":               "cannot be honoured",
		"tls_peer_fingerprint=hunter2":       "cannot be honoured",
		"ssl[verify_peer]=1":                 "cannot be honoured",
		"stream[cafile]=/hunter2":            "cannot be honoured",
		"driverOptions[1009]=/hunter2":       "cannot be honoured",
		"options[1006]=/hunter2":             "cannot be honoured",
		"write[options][1009]=/hunter2":      "cannot be honoured",
		"options%255B1009%255D=/hunter2":     "cannot be honoured",
		`options={"1009":"/hunter2"}`:        "cannot be honoured",
		"driverOptions[flags]=2048":          "cannot be honoured",
		"verify_peer_name=1":                 "cannot be honoured",
		"rejectUnauthorized=true":            "cannot be honoured",
		"require_secure_transport=ON":        "cannot be honoured",
		"encryption=required":                "cannot be honoured",
		"ca=/hunter2":                        "cannot be honoured",
		`ssl={"ca":"hunter2"}`:               "cannot be honoured",
		`ssl={"cert":"hunter2"}`:             "cannot be honoured",
		`ssl={"rejectunauthorized":false}`:   "cannot be honoured",
		"ssl=Amazon%20RDS":                   "must be DISABLED",
		"ssl_mode=3":                         "must be DISABLED",
		"sslverify=hunter2":                  "must be true or false",
		"skip_verify=hunter2":                "must be true or false",
		"verifyPeer=hunter2":                 "must be true or false",
		"ssl_ca=/hunter2&ssl-ca=/hunter2.or": "contradicts",
	} {
		_, ofMySQL := address.ParseMySQL("mysql://u:p@db/shop?" + options)
		_, ofRedis := address.ParseRedis("redis://cache?"+options, "")
		for _, err := range []error{ofMySQL, ofRedis} {
			if !refuses(err, want) {
				t.Errorf("%s: want %q, got %v", options, want, err)
			}
		}
	}
}

func TestParse_IgnoresOptionsThatOnlyResembleImportantOnes(t *testing.T) {
	t.Parallel()
	names := []string{"verify_timeout", "secure_auth", "insecureAuth", "allowPublicKeyRetrieval", "cachePrepStmts", "socket_timeout",
		"channelPrefix", "client_name"}
	options := strings.Join(names, "=1&") + "=1"
	if got, err := address.ParseMySQL("mysql://u:p@db/shop?" + options); err != nil || !reflect.DeepEqual(got.Ignored, names) {
		t.Errorf("MySQL ignores %v: %v", got.Ignored, err)
	}
	if got, err := address.ParseRedis("redis://cache?"+options, ""); err != nil || !reflect.DeepEqual(got.Ignored, names) {
		t.Errorf("Redis ignores %v: %v", got.Ignored, err)
	}
}

func TestRedis_HonoursOptionsThatSayWhereTheKeysAre(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ driver, address, want string }{
		{"Symfony", "redis://a?dbindex=3", "redis://a:6379/3"},
		{"Symfony", "redis://a/3?dbindex=3", "redis://a:6379/3"},
		{"Symfony", "redis://a:26379?redis_sentinel=shop&dbindex=3", "redis://a:26379/3?master_name=shop"},
		{"Symfony", "redis://a?sentinel_master=shop", "redis://a:6379/0?master_name=shop"},
		{"Symfony", "redis://a?redis_cluster=true", "redis+cluster://a:6379/0"},
		{"Symfony", "redis://a?redis_cluster=0", "redis://a:6379/0"},
		{"Predis", "tcp://a?database=3", "redis://a:6379/3"},
		{"Predis", "tcp://a?cluster=redis", "redis+cluster://a:6379/0"},
		{"Predis", "tcp://a?service=shop", "redis://a:26379/0?master_name=shop"},
		{"redis-py", "redis://a/3?db=", "redis://a:6379/3"},
		{"go-redis", "redis://a/3?master_name=shop", "redis://a:26379/3?master_name=shop"},
		{"Lettuce", "redis-sentinel://a/3?sentinelMasterId=shop", "redis://a:26379/3?master_name=shop"},
		{"StackExchange.Redis", "a,b,serviceName=shop,defaultDatabase=3", "redis://a:26379,b:26379/3?master_name=shop"},
	} {
		got, err := address.ParseRedis(c.address, "")
		if err != nil || got.URL() != c.want || len(got.Ignored) > 0 {
			t.Errorf("%s (%s) is read as %s, ignoring %v: %v", c.address, c.driver, got.URL(), got.Ignored, err)
		}
	}
}

func TestRedis_RefusesAPlaceThatItCannotHonourAndSaysWhatToWrite(t *testing.T) {
	t.Parallel()
	const hosts, socket, prefix = "write the hosts before the path", "a Unix socket cannot be used", "begin the key of each cache"
	for _, c := range []struct{ driver, address, want string }{
		{"Symfony", "redis:?host[hunter2:26379]&host[b:26379]&redis_sentinel=shop", hosts},
		{"Symfony", "rediss:?host[hunter2]&redis_cluster=1", hosts},
		{"Symfony", "redis://a?host[hunter2]=weight", hosts},
		{"Symfony", "redis://a?redis_cluster=1&redis_sentinel=hunter2", "both a cluster and"},
		{"Symfony", "redis:///run/hunter2.sock/3", socket},
		{"Symfony", "redis://a/1?dbindex=3", "two databases"},
		{"Predis", "tcp://a?host=hunter2", hosts},
		{"Predis", "tcp://a?port=6380", hosts},
		{"Predis", "tcp://a?cluster=predis", hosts},
		{"Predis", "tcp://a?replication=sentinel", hosts},
		{"Predis", "tcp://a?scheme=unix", socket},
		{"Predis", "tcp://a?parameters[database]=3", "number of the database"},
		{"phpredis", "tcp://a?prefix=hunter2", prefix},
		{"Laravel", "redis://a?options[prefix]=hunter2", prefix},
		{"ioredis", "redis://a?keyPrefix=hunter2", prefix},
		{"ioredis", "redis://a?path=/run/hunter2.sock", socket},
		{"go-redis", "redis://a?addr=hunter2:6379", hosts},
		{"redis-py", "redis://a?db=1&db=3", "two databases"},
		{"Lettuce", "redis://a?timeout=1s;database=3", "separated by &"},
		{"Lettuce", "redis-sentinel://a/0?sentinelMasterId=hunter2&master_name=shop", "two primaries"},
		{noDriver, "redis://a?namespace=hunter2", prefix},
	} {
		if _, err := address.ParseRedis(c.address, ""); !refuses(err, c.want) {
			t.Errorf("%s (%s): want %q, got %v", c.address, c.driver, c.want, err)
		}
	}
}

// refuses reports whether an error says what it should, and shows no part of the address.
func refuses(err error, want string) bool {
	return err != nil && strings.Contains(err.Error(), want) && !strings.Contains(err.Error(), "hunter2")
}
