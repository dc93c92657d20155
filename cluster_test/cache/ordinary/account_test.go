package ordinary

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// restrictRedisAccount returns one node whose Redis account may do only what the cache items needs.
func restrictRedisAccount(t *testing.T) *world {
	w := cacheItems(t)
	fillIn := strings.NewReplacer("SETUSER quiesce", "SETUSER node", "REPLACE_WITH:>PASSWORD", ">secret")
	w.runPrintedACL(fillIn.Replace(w.quiesce("mapping grants items 2>/dev/null")))
	w.cluster.Nodes[0].Settings["targets"] = fmt.Sprintf("{cache: {addr: %q, username: node, password: secret}}", w.redis.Addr)
	w.withoutNodes(func() {})
	w.awaitCurrent("items")
	return w
}

// createOldTable creates a table outside the binary log, because an adoption may invalidate the keys of rows that have just changed.
func (w *world) createOldTable(name string) {
	w.unlogged("CREATE TABLE "+name+" ("+columns+")", "INSERT INTO "+name+" (id) VALUES (1), (2), (3)")
}

func (w *world) runPrintedACL(output string) {
	w.Helper()
	var command []any
	for word := range strings.FieldsSeq(regexp.MustCompile("ACL SETUSER [^`\n]*").FindString(output)) {
		command = append(command, word)
	}
	if len(command) == 0 {
		w.Fatalf("got this output, want an ACL SETUSER in it:\n%s", output)
	}
	w.redis.Do(command...)
}

func TestRedisAccount_GetsFurtherCachesByThePrintedAdvice(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := restrictRedisAccount(t)
	for _, table := range []string{"users", "posts", "tags", "teams"} {
		w.createOldTable(table)
	}
	w.redis.Do("SET", "posts:1", `{"id":1,"n":0,"title":"lamp"}`, "EX", 600)
	w.redis.Do("HSET", "tags:1", "id", 1, "n", 0, "title", "lamp")
	w.redis.Do("SADD", "teams:1", "ann")

	const compared = "are compared with the columns"
	for _, c := range []struct{ cache, command, want string }{
		{"users", "quiesce cache add users", "users:{id}"},
		{"posts", "quiesce cache adopt posts --key 'posts:{id}'", compared},
		{"tags", "quiesce cache adopt tags --key 'tags:{id}'", compared},
		{"teams", "quiesce cache adopt teams --key 'teams:{id}' --overwrite", "teams:{id}"},
	} {
		refusal, _ := w.operator.Try(t, c.command)
		w.runPrintedACL(refusal)
		w.operator.Run(t, c.command).Want(t, 0, c.want, "!ACL SETUSER")

		// The exit code of the repair depends on whether a spot check has found the stale key first.
		w.unlogged("UPDATE " + c.cache + " SET n = 1")
		w.operator.Run(t, "quiesce cache repair --yes "+c.cache+" || true").Want(t, 0, "is done")
		w.awaitCurrent(c.cache)
	}
	w.expectGone("posts:1", "tags:1", "teams:1")

	w.exec("DELETE FROM items WHERE id = 1")
	w.awaitCurrent("items")
	w.expectGone("items:1")
}

func TestRedisAccount_ThatMayNotReadValuesIsNamedByTheAdoption(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := restrictRedisAccount(t)
	w.createOldTable("posts")
	w.redis.Do("SET", "posts:1", `{"id":1,"n":0,"title":"lamp"}`, "EX", 600)
	w.redis.Do("ACL", "SETUSER", "node", "~posts:*", "~qg:*", "+script|exists")

	const adopt = "quiesce cache adopt posts --key 'posts:{id}'"
	w.runPrintedACL(strings.Replace(w.operator.Must(t, adopt), "NAME", "node", 1))
	w.operator.Run(t, adopt).Want(t, 0, "are compared with the columns", "!may not read")

	w.redis.Do("ACL", "SETUSER", "node", "-getrange")
	w.operator.Run(t, adopt+" --dry-run").Want(t, 0, "may not read", "!no existing row")
}
