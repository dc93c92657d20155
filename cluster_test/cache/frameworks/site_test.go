package frameworks

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// site is an application that serves pages. All of them keep their tables in the database shop, and their keys in one Redis.
type site struct {
	*world
	name, address, folder string
	browser               *http.Client // with cookies
}

// noOtherHosts leaves PHP without the functions by which the applications would call out.
var noOtherHosts = []string{"-d", "allow_url_fopen=0", "-d", "disable_functions=mail,fsockopen,stream_socket_client", "-d", "display_errors=0"}

func (w *world) newSite(name string) *site {
	w.exec("CREATE USER IF NOT EXISTS site@'%' IDENTIFIED BY 'site'; GRANT ALL ON shop.* TO site@'%'")
	jar, err := cookiejar.New(nil)
	must(w.t, err)
	return &site{world: w, name: name, address: harness.FreeAddr(w.t), folder: w.t.TempDir(), browser: &http.Client{Jar: jar, Timeout: settleWithin}}
}

func (s *site) file(name string) string {
	return filepath.Join(harness.Root(s.t), "cluster_test", "cache", "frameworks", "apps", s.name, name)
}

func (s *site) command(interpreter string, arguments ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), filepath.Join(os.Getenv("QUIESCE_FRAMEWORKS"), interpreter), arguments...)
	cmd.Env = s.environment()
	return cmd
}

func (s *site) environment() []string {
	return append(os.Environ(), "PRIMARY_PORT="+s.primary.port(), "REDIS="+s.redis.Addr, "SITE_ADDRESS="+s.address, "SITE_FOLDER="+s.folder)
}

func (s *site) php(arguments ...string) *exec.Cmd {
	return s.command("sites", append(noOtherHosts, arguments...)...)
}

func (s *site) run(cmd *exec.Cmd) string {
	return harness.Finish(s.t, cmd).Want(s.t, 0)
}

// serve starts a server, and waits until it has a page.
func (s *site) serve(cmd *exec.Cmd, path string) {
	must(s.t, cmd.Start())
	s.t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended with the context
		_ = cmd.Wait()
	})
	harness.Eventually(s.t, harness.ReadyWithin, s.name+" serves pages", func() error {
		_, err := s.page(path, nil)
		return err
	})
}

// page returns what the site serves for a path. With a form, it posts that.
func (s *site) page(path string, form url.Values) (string, error) {
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.address+path, strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := s.browser.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s%s: %s: %.2000s", s.name, path, response.Status, body)
	}
	return string(body), err
}

func (s *site) mustPage(path string, form url.Values) string {
	s.t.Helper()
	body, err := s.page(path, form)
	must(s.t, err)
	return body
}

func (s *site) packages() string { return s.run(s.php("-r", `echo getenv("SITES");`)) }

// startWordPress uses the drop-in that QUIESCE_WORDPRESS_DROP_IN names, such as that of Redis Object Cache, or else our own.
func (w *world) startWordPress() *site {
	s := w.newSite("wordpress")
	must(w.t, os.Symlink(s.packages()+"/wordpress/wp-content/themes", s.folder+"/themes"))
	s.run(s.php(s.file("site.php")))
	must(w.t, os.Symlink(cmp.Or(os.Getenv("QUIESCE_WORDPRESS_DROP_IN"), s.file("object-cache.php")), s.folder+"/object-cache.php"))
	s.serve(s.php("-S", s.address, "-t", s.folder, s.file("site.php")), "/")
	return s
}

// startMediaWiki installs a wiki with some pages, whose edits leave jobs in the queue. Its browser is logged in.
func (w *world) startMediaWiki() *site {
	const password = "a long password"
	s := w.newSite("mediawiki")
	root := s.packages() + "/mediawiki"
	s.run(s.php(root+"/maintenance/install.php", "--confpath", s.folder, "--dbserver", "127.0.0.1:"+w.primary.port(), "--dbname", "shop",
		"--dbprefix", "mw_", "--dbuser", "site", "--dbpass", "site", "--server", "http://"+s.address, "--scriptpath", "", "--pass", password,
		"--skins", "Vector", "Wiki", "Ann"))
	w.exec("INSERT INTO shop.mw_interwiki VALUES ('lamps', 'https://old.example.test/$1', '', '', 0, 0)")
	server := s.php("-S", s.address, "-t", root)
	server.Env = append(server.Env, "MW_CONFIG_FILE="+s.file("settings.php"))
	s.serve(server, "/index.php?title=Main_Page")
	s.act("login", url.Values{"action": {"login"}, "lgname": {"Ann"}, "lgpassword": {password}}, "lgtoken")
	for n := 1; n <= 4; n++ {
		s.act("csrf", url.Values{"action": {"edit"}, "title": {fmt.Sprint("Topic_", n)}, "text": {fmt.Sprintf("Text of topic %d. [[Topic_1]]", n)}}, "token")
	}
	return s
}

// act calls the API of MediaWiki with a token of a kind.
func (s *site) act(kind string, form url.Values, tokenField string) {
	var answer struct {
		Query struct{ Tokens map[string]string }
	}
	must(s.t, json.Unmarshal([]byte(s.mustPage("/api.php?format=json&action=query&meta=tokens&type="+kind, nil)), &answer))
	form.Set(tokenField, answer.Query.Tokens[kind+"token"])
	if result := s.mustPage("/api.php?format=json", form); !strings.Contains(result, `"result":"Success"`) {
		s.t.Fatalf("%s: got %s, want the result Success", form.Get("action"), result)
	}
}

func (w *world) startTypeORM() *site {
	s := w.newSite("typeorm")
	server := s.command("typeorm", s.file("shop.cjs"))
	server.Stderr = os.Stderr
	s.serve(server, "/1")
	return s
}
