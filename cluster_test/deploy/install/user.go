package install

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"

	_ "github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	module = "github.com/quiescehq/quiesce"
	tag    = "v1.2.0" // as on the page
)

// user has a folder outside the checkout, in which the programs are installed below usr/bin.
type user struct{ harness.Shell }

func newUser(t harness.T) *user {
	dir := t.TempDir()
	// With the flags of the release's own build, Go has compiled most dependencies already.
	return &user{harness.Shell{Dir: dir, Env: []string{harness.Path(dir + "/usr/bin"), "GOBIN=" + dir + "/usr/bin", "GOWORK=off", "CGO_ENABLED=0",
		"GOFLAGS=-trimpath -tags=nomsgpack -buildvcs=false -modcacherw"}}}
}

func (u *user) wantVersion(t harness.T, version string) {
	want := fmt.Sprintf("quiesce %s\nquiesce-node %[1]s", version)
	if got := u.Must(t, "usr/bin/quiesce version; usr/bin/quiesce-node --version"); got != want {
		t.Errorf("the programs say %q, want %q", got, want)
	}
}

// installDeb installs the package twice, as an upgrade does, and starts the unit's command in place of systemd.
func (u *user) installDeb(t harness.T, d dist) {
	const install = `dpkg --root "$PWD" --log dpkg.log --force-not-root --force-bad-path --install "$1"`
	deb, http, peer := d.path("linux_"+runtime.GOARCH, "deb"), harness.FreeAddr(t), harness.FreeAddr(t)
	u.Must(t, "mkdir -p var/lib/dpkg; "+install, deb)
	u.wantVersion(t, d.version)
	u.Must(t, `test "$(stat -c %a etc/quiesce/node.yaml)" = 600
		sed -i "s|127.0.0.1:7400|$2|; s|127.0.0.1:7401|$3|; s|/var/lib/|$PWD&|" etc/quiesce/node.yaml
		`+install+`; grep "$2" etc/quiesce/node.yaml`, deb, http, peer)
	variables, command := environmentAndCommand(u.Must(t, "cat usr/lib/systemd/system/quiesce-node.service"))
	s := u.With(variables...).With("CREDENTIALS_DIRECTORY="+u.Dir+"/etc/quiesce", "QUIESCE_ADDRS="+http)
	before, after, _ := strings.Cut(strings.NewReplacer("sudo ", "", "/etc/", "./etc/").Replace(checks.Printed(t, page, "systemctl")), "systemctl enable --now quiesce-node")
	s.Must(t, before)
	s.Start(t, "exec "+command)
	s.Must(t, after)
}

// installByVersion releases the working tree to a repository in a folder, which then answers for the module's URL.
func (u *user) installByVersion(t harness.T) {
	proxy := u.Must(t, `echo "file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"`)
	u.Write(t, "gitconfig", fmt.Sprintf("[user]\nname = test\nemail = test@example.invalid\n[url \"file://%s/origin\"]\ninsteadOf = https://%s\n", u.Dir, module))
	// The version must not stay in the user's cache of modules.
	u.Shell = u.With("GIT_CONFIG_GLOBAL="+u.Dir+"/gitconfig", "GIT_ALLOW_PROTOCOL=file", "GOMODCACHE="+u.Dir+"/modules", "GOPROXY="+proxy,
		"GOPRIVATE="+filepath.Dir(module), "GOSUMDB=off")
	u.Must(t, `git init -q --bare -b main origin; git init -q -b main clone
		git -C "$1" ls-files -z --cached --others --exclude-standard | tar -C "$1" --null --ignore-failed-read -T - -c | tar -x -C clone
		cd clone; git add -A; git commit -qm "The working tree"; git remote add origin "$3"; git push -q origin main
		scripts/release.sh "$2"; test "$(git branch --show-current)" = main`, harness.Root(t), tag, "https://"+module)
	u.Must(t, checks.Printed(t, page, "go install "+module))
	u.wantVersion(t, tag[1:])
}

// mainJob runs the installed programs. findSDK is what an application runs before go mod tidy.
func (u *user) mainJob(t harness.T, findSDK string) {
	servers := services.Own(t)
	db, err := sql.Open("mysql", servers.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	exec := func(statement string) {
		services.Exec(t, db, statement)
	}
	exec("CREATE TABLE items (id INT PRIMARY KEY, name TEXT)")
	cluster := harness.Start(t, harness.Options{Binary: u.Dir + "/usr/bin/quiesce-node", MySQL: servers.MySQLDSN, Outbox: servers.MySQLDSN, Redis: servers.RedisAddr})
	s := u.With(cluster.Env()...)
	if out, code := s.Try(t, "quiesce lock run job -- sh -c 'echo held; quiesce lock run job --wait 0 -- true'"); code != 75 || !strings.Contains(out, "held\n") {
		t.Errorf("a lock that is held: exit code %d: %s", code, out)
	}
	s.Must(t, `quiesce cache add items --mysql "$1"`, servers.MySQLDSN)
	exec("INSERT INTO items VALUES (1, 'lamp')")
	s.Must(t, "quiesce cache wait items")
	cache := redis.NewClient(&redis.Options{Addr: servers.RedisAddr})
	defer cache.Close()
	if got := cache.Get(t.Context(), "items:1").Val(); got != `{"id":1,"name":"lamp"}` {
		t.Errorf("Redis has %q", got)
	}
	useSDK(t, s, findSDK)
}
