package libraries

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestTyped_ValuesOfAFailedReleaseAreInvalidatedByTheAdvisedCommand(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	shell := nodes.Shell()
	const rows = 1200 // more than a repair may touch without an approval
	w.exec("INSERT INTO products (stock) VALUES (0)" + strings.Repeat(", (0)", rows-products-1))
	shell.Must(t, "quiesce cache adopt products --key 'stock:{id}' && quiesce cache adopt views --key any:views")
	b, loaded := w.blog(nodes.Config()), "wrong"

	// One key has no row, and the table on which the pages depend is empty.
	load := func(context.Context, int) (string, error) { return loaded, nil }
	options := []redisquiesce.TypedOption{redisquiesce.CheckShare(0), redisquiesce.MaxStale(time.Hour)}
	stocks, err := redisquiesce.NewTyped(b.cache, "stock:{id}", time.Hour, load, options...)
	must(t, err)
	pages, err := redisquiesce.NewTyped(b.cache, "page:{n}", time.Hour, load, append(options, redisquiesce.DependsOn("any:views"))...)
	must(t, err)
	want := func(want string) {
		t.Helper()
		for _, cache := range []*redisquiesce.Typed[int, string]{stocks, pages} {
			for id := 1; id <= rows+1; id++ {
				if got, err := cache.Get(t.Context(), id); got != want {
					t.Fatalf("the value of %d is %q, want %q: %v", id, got, want, err)
				}
			}
		}
	}
	b.barrier()
	want("wrong")
	loaded = "right"
	want("wrong")

	shell.Must(t, "quiesce service freeze shop")
	id := regexp.MustCompile(`rollout +(\d+)`).FindStringSubmatch(shell.Must(t, "quiesce rollout new --service shop --start"))[1]
	shell.Must(t, "quiesce rollout cancel --failed "+id)
	var advised string
	harness.Until(t, "the advice for both caches", func() bool {
		output, _ := shell.Try(t, "quiesce rollout watch "+id)
		advised = regexp.MustCompile(`quiesce cache repair .*`).FindString(output)
		return strings.Contains(advised, "&&")
	})

	for range 2 { // the second time, nothing is cached
		shell.Run(t, advised).Want(t, 0, "!difference", "!stale")
	}
	want("right")
}

func TestTyped_AdviceForAnUncoveredTableBeginsWithThePreciseWays(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	b, shell := w.blog(nodes.Config()), nodes.Shell()
	b.exec("CREATE TABLE comments (id INT PRIMARY KEY, article_id INT)")
	shell.Must(t, "quiesce cache adopt articles --key 'post:{id}'")
	posts, err := redisquiesce.NewTyped(b.cache, "post:{id}", time.Hour, func(ctx context.Context, id int) (n int, err error) {
		err = b.orm.WithContext(ctx).Raw("SELECT COUNT(*) FROM comments WHERE article_id = ?", id).Scan(&n).Error
		return n, err
	}, redisquiesce.CheckShare(0), redisquiesce.MaxStale(time.Hour))
	must(t, err)
	_, err = posts.Get(t.Context(), 1)
	must(t, err)
	awaitText(t, b.log.String, uncovered)

	ways := regexp.MustCompile(`each COLUMN: (.*?}) \| .* cache articles: parents: \['comments'\] \| .*any:comments`).FindStringSubmatch(b.log.String())
	if ways == nil {
		t.Fatalf("the log lacks the three ways, in their order:\n%s", b.log)
	}
	shell.Write(t, "blog.yaml", "name: blog\ncaches:\n  "+strings.Replace(ways[1], "COLUMN", "article_id", 1)+"\n")
	shell.Must(t, "quiesce apply -f blog.yaml --yes")

	b.exec("INSERT INTO comments VALUES (7, 1)")
	b.barrier()
	if n, err := posts.Get(t.Context(), 1); n != 1 {
		t.Errorf("the post has %d comments after the first advice, want 1: %v", n, err)
	}
}
