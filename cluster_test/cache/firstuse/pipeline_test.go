package firstuse

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// prints checks how often the output of a script has a text.
func (u *user) prints(script, part string, times int) {
	u.t.Helper()
	out, _ := u.Try(u.t, script)
	if got := strings.Count(out, part); got != times {
		u.t.Errorf("$ %s\nprints %q %d times, want %d:\n%s", script, part, got, times, out)
	}
}

// withToken returns the beginning of a command that runs with a new token.
func (u *user) withToken(name, rights string) string {
	u.Must(u.t, "quiesce token new "+name+" "+rights+" >"+name+".token")
	return "QUIESCE_TOKEN=$(cat " + name + ".token) "
}

func TestPipeline_ShowsRowsOnlyOnRequestAndNeverToAReader(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(shopTables)
	u.withNode("")
	u.Write(t, "shop.yaml", "caches: {orders: {}}")
	reader := u.withToken("review", "read:orders read:users read:main read:cache")

	u.prints("quiesce diff -f shop.yaml", "lamp", 0)
	u.want(reader+"quiesce diff -f shop.yaml", 65, "+ cache orders", "The plan is for the cluster ")
	u.prints(reader+"quiesce diff -f shop.yaml --show-rows", "lamp", 0)
	u.want(reader+"quiesce apply -f shop.yaml --yes", 67, "operate:orders", "nothing was changed")

	u.redis.Do("SET", "user:ada@example.org", "pickled")
	u.Write(t, "users.yaml", `caches: {users: {key: "user:{email}"}}`)
	u.want("quiesce diff -f users.yaml", 1, "another program")
	u.want(reader+"quiesce diff -f users.yaml", 65, "keys were not examined")
	u.prints(`echo "caches: {users: {prefixes: ['user:a']}}" | `+reader+"quiesce diff -f -", "1 key", 0)
	u.prints(reader+"quiesce diff -f users.yaml --show-rows", "ada@", 0)
	u.prints("quiesce audit -o json", "caches.plan", 0)

	u.prints("quiesce apply -f shop.yaml --yes --show-rows", "lamp", 1)
	u.prints("echo 'caches: {products: {}}' | quiesce apply -f - --yes", "lamp", 0)
}

func TestPipeline_LimitsAreCheckedBeforeTheFirstChange(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.withNode("")
	write := func(count int) {
		var file strings.Builder
		for i := range count {
			fmt.Fprintf(&file, "  s%d: {}\n", i)
		}
		u.Write(t, "many.yaml", "services:\n"+file.String())
	}
	u.Must(t, "quiesce service set web --replicas 1")
	write(1000)
	u.want("quiesce diff -f many.yaml >/dev/null", 64, "room for 999", "nothing was changed")
	write(900)
	u.want(u.withToken("ci", "'operate:*'")+"quiesce apply -f many.yaml --yes", 64, "share", "nothing was changed")
	u.prints("quiesce export", "s0", 0)
}

func TestPipeline_FilesDoNotDisturbEachOther(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.withNode("")
	u.Must(t, "mkdir -p app/more")
	u.Write(t, "app/a.yaml", "{name: a, caches: {orders: {}}}")
	u.Write(t, "app/a2.yaml", "{name: a, services: {api: {}}}")
	u.Write(t, "app/b.yaml", "{name: b, services: {web: {}}}")
	u.Must(t, "quiesce apply -f app --yes")

	const nameless = "echo 'caches: {orders: {columns: [id]}}' | quiesce diff -f -"
	u.want(nameless, 1, "the file with the name a has declared it")
	u.want(nameless+" --take-over", 65)
	u.want("echo 'services: {web: {replicas: 2}}' | quiesce diff -f -", 1, "the file with the name b has declared it")
	u.want("quiesce export | quiesce diff -f -", 0)

	u.want("mv app/a2.yaml app/more; quiesce apply -f app --prune --yes", 64, "app/more/a2.yaml", "add it with -f")
	u.want("quiesce diff -f app -f app/more --prune", 0)
	u.want("rm app/b.yaml; quiesce diff -f app -f app/more --prune", 0, "No given file has the name b", "service web")
	u.want("echo 'name: b' | quiesce apply -f - --prune --yes", 0, "1 to remove")
}

func TestPipeline_ExportKeepsSchedules(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.withNode("")
	u.Must(t, "quiesce cache add orders")
	u.prints("quiesce export", "schedule", 0)
	for _, flags := range []string{
		"--cron '30 23 * * *' --zone Europe/Berlin --window 22:00-06:00 --jitter 5m --repair --orphans --cap 7 --confirm 2s --rate 50",
		"--cron @weekly --sample 0.01 --cap-percent 5",
		"--cron @weekly --from 1 --to 90",
	} {
		want := u.Must(t, "quiesce reconciliation schedule set orders "+flags)
		u.Must(t, "quiesce export >shop.yaml; quiesce cache rm orders; quiesce apply -f shop.yaml --yes")
		u.want("quiesce reconciliation schedule show orders", 0, want)
		u.want("quiesce diff -f shop.yaml", 0)
	}
	u.want(`echo 'caches: {orders: {schedule: "@daily"}}' | quiesce apply -f - --yes`, 0, "1 to change")
	u.want("quiesce reconciliation schedule show orders", 0, "@daily")
}
