package lifecycle

import (
	"bytes"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func (s *scene) wantNoKeyWith(text string) {
	s.t.Helper()
	for _, key := range s.keys() {
		if value := s.redis.Get(key); strings.Contains(value, text) {
			s.t.Errorf("%s has the excluded data: %s", key, value)
		}
	}
}

// The two columns are neighbours of one type, so only the binary log tells this migration from a plain DROP.
func TestExclusion_ColumnThatTakesTheNameOfACachedOneStaysOut(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "users")
	s.exec("CREATE TABLE @ (id INT PRIMARY KEY, phone VARCHAR(20), phone_full VARCHAR(20), note VARCHAR(20), n INT)",
		"INSERT INTO @ VALUES (1, '12', 'plum1', 'plum', 0), (2, '34', 'plum2', 'plum', 0)")
	s.applyEntry("exclude: [phone_full, note]").Want(t, 0, "id, phone, n")

	s.exec("ALTER TABLE @ DROP note", "UPDATE @ SET n = 1")
	s.eventually("a true barrier after a plain DROP", s.isCurrent)

	s.exec("ALTER TABLE @ RENAME COLUMN phone_full TO tmp", "ALTER TABLE @ DROP phone, RENAME COLUMN tmp TO phone", "UPDATE @ SET n = 2 WHERE id = 1")
	if status := s.awaitWhy("@", "seems to have taken the name of column phone"); !strings.HasSuffix(status.Next, " --exclude phone") {
		t.Errorf("the advice is %q", status.Next)
	}
	s.applyEntry("exclude: [phone_full, note]").Want(t, 64, `exclude: ["phone"]`)
	s.wantNoKeyWith("plum")

	s.applyEntry("exclude: [phone]").Want(t, 0)
	s.eventually("a true barrier", s.isCurrent)
	if got, want := s.get("@:1"), `{"id":1,"n":2}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestExclusion_ColumnThatTakesTheNameOfACachedOneStaysOutOfItsChildren(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "posts")
	s.exec("CREATE TABLE @_users (id INT PRIMARY KEY, phone VARCHAR(20), phone_full VARCHAR(20), note INT)", "INSERT INTO @_users VALUES (1, '12', 'plum', 0)",
		"CREATE TABLE @ (id INT PRIMARY KEY, user_id INT, note INT, remark INT, FOREIGN KEY (user_id) REFERENCES @_users (id))", "INSERT INTO @ VALUES (1, 1, 0, 0)")
	s.quiesce("cache add @_users --exclude phone_full", 0)
	s.quiesce("cache add @ --parent @_users --columns @_users.phone --exclude note", 0)

	s.exec("ALTER TABLE @_users RENAME COLUMN note TO remark", "UPDATE @ SET remark = 1")
	s.eventually("a true barrier after those names have met in another table", s.isCurrent)

	s.exec("ALTER TABLE @_users DROP phone, RENAME COLUMN phone_full TO phone", "UPDATE @ SET remark = 2")
	status := s.awaitWhy("@", "seems to have taken the name of column "+s.named("@_users.phone"))
	if value := s.get("@:1"); strings.Contains(value, "plum") || !strings.Contains(status.Next, "--exclude") {
		t.Errorf("the key has %s, and the advice is %q", value, status.Next)
	}

	s.quiesce("cache add @ --columns @_users.phone", 0, "because you have named it")
	s.eventually("the named column", func() bool { return strings.Contains(s.get("@:1"), "plum") })
}

func TestExclusion_RenameInAnEmbeddedTableConcernsOnlyThatTable(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "posts")
	s.exec("CREATE TABLE @ (id INT PRIMARY KEY, note INT, remark INT)", "INSERT INTO @ VALUES (1, 0, 0)",
		"CREATE TABLE @_votes (id INT PRIMARY KEY, post_id INT, note INT, n INT, ip VARCHAR(20), ip_full VARCHAR(20), FOREIGN KEY (post_id) REFERENCES @ (id))",
		"INSERT INTO @_votes VALUES (1, 1, 0, 0, '12', 'plum')")
	s.applyEntry("embed: [{table: @_votes, columns: [id, ip]}], exclude: [note, @_votes.ip_full]").Want(t, 0)

	s.exec("ALTER TABLE @_votes RENAME COLUMN note TO remark", "UPDATE @ SET remark = 1")
	s.eventually("a true barrier after the harmless rename", s.isCurrent)

	s.exec("ALTER TABLE @_votes DROP ip, RENAME COLUMN ip_full TO ip", "UPDATE @ SET remark = 2")
	s.awaitWhy("@", "seems to have taken the name of column "+s.named("@_votes.ip"))
	s.wantNoKeyWith("plum")
}

func TestExclusion_HoldsInAParentAndAnEmbeddedTableThroughMigrations(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "posts")
	s.exec("CREATE TABLE @_users (id INT PRIMARY KEY, salary VARCHAR(20), name VARCHAR(20))", "INSERT INTO @_users VALUES (1, 'plum', 'Ada')",
		"CREATE TABLE @ (id INT PRIMARY KEY, user_id INT, FOREIGN KEY (user_id) REFERENCES @_users (id))", "INSERT INTO @ VALUES (1, 1)",
		"CREATE TABLE @_votes (id INT PRIMARY KEY, post_id INT, ip VARCHAR(20), FOREIGN KEY (post_id) REFERENCES @ (id))", "INSERT INTO @_votes VALUES (1, 1, 'plum')")
	file := filepath.Join(t.TempDir(), "caches.yaml")
	entries := "caches: {@: {parents: [@_users], embed: [@_votes], exclude: [@_votes.ip]}, @_users: {exclude: [salary]}}"
	if err := os.WriteFile(file, []byte(s.named(entries)), 0o600); err != nil {
		t.Fatal(err)
	}
	applyAndWant := func(parts ...string) {
		t.Helper()
		s.quiesce("apply --yes -f '"+file+"'", 0)
		s.eventually("a true barrier", s.isCurrent)
		value := s.get("@:1")
		for _, part := range parts {
			if !strings.Contains(value, part) || strings.Contains(value, "plum") {
				t.Errorf("got %s, want %s in it, and no excluded data", value, part)
			}
		}
	}

	applyAndWant("Ada")
	s.exec("ALTER TABLE @_users ADD nick INT", "ALTER TABLE @_votes ADD weight INT")
	applyAndWant(`"nick"`, `"weight"`)
	s.exec("ALTER TABLE @_users RENAME COLUMN salary TO pay, ADD salary INT", "ALTER TABLE @_votes RENAME COLUMN ip TO origin, ADD ip INT")
	applyAndWant("Ada")
}

func TestBackup_HasNoValuesWhileAPersonStillSeesThem(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "users")
	s.exec("CREATE TABLE @ (id INT PRIMARY KEY, email VARCHAR(20))", "INSERT INTO @ VALUES (1, 'plum of the table')")
	s.quiesce("cache add @", 0)
	s.quiesce("outbox pause --mapping @", 0) // so that no spot check repairs the key
	s.redis.Do("SET", s.named("@:1"), `{"id":1,"email":"plum of the key"}`)

	found := s.try("reconciliation run @ --confirm 100ms -o json").Output
	id := regexp.MustCompile(`"id": *(\d+)`).FindStringSubmatch(found)
	if id == nil {
		t.Fatalf("got %s, want a reconciliation", found)
	}
	s.eventually("the difference", func() bool {
		return strings.Contains(s.try("reconciliation differences "+id[1]).Output, "plum of the key")
	})

	node := s.cluster.Leader()
	if bytes.Contains(s.cluster.Backup(node), []byte("plum")) {
		t.Error("the backup has a value")
	}
	node.Kill()
	err := filepath.WalkDir(node.Dir, func(path string, entry fs.DirEntry, err error) error {
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte("plum")) {
			t.Errorf("%s has a value", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	node.Start()
	s.cluster.AwaitReady(node)
	s.quiesce("reconciliation differences "+id[1], 0, "read just now", "plum of the table", "plum of the key")
}

func TestMappingRoute_SparesTheKeysOfAnotherProgram(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "users")
	s.exec("CREATE TABLE @ (id INT PRIMARY KEY)", "INSERT INTO @ VALUES (1)")
	s.redis.Do("SET", s.named("@:1"), "a session")
	const mapping = "{source: main, target: cache, table: @, primary_key: [id], mode: write_through, encoding: json, way: binlog, columns: [id], key: "

	answer, err := s.cluster.Send(t.Context(), s.cluster.Leader(), s.mappingRequest(mapping+"'@:{id}'}"))
	if err != nil || answer.Status == http.StatusOK || !bytes.Contains(answer.Body, []byte("another program")) {
		t.Errorf("got the status %d with %s (%v), want a refusal", answer.Status, answer.Body, err)
	}
	s.applyMapping(mapping + "'other:@:{id}'}")
}
