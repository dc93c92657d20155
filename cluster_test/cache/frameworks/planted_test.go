package frameworks

import (
	"regexp"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"go.yaml.in/yaml/v4"

	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// planted has other programs' data among the keys of each framework (G12).
type planted struct {
	*world
	byFramework map[framework]*bystanders.Keys
}

func (w *world) plantAmongFrameworks() planted {
	p := planted{w, map[framework]*bystanders.Keys{}}
	for _, f := range frameworks {
		client := redis.NewClient(&redis.Options{Addr: w.redis.Addr, DB: map[string]int{"laravel": 1}[f.target]})
		w.t.Cleanup(func() { _ = client.Close() })
		p.byFramework[f] = &bystanders.Keys{Client: client}
	}

	p.plant()
	return p
}

func (p planted) plant() {
	for f, keys := range p.byFramework {
		must(p.t, keys.Plant(p.t.Context(), bystanders.Template{Text: f.template, Numeric: true}))
	}
}

func (p planted) check(t *testing.T) {
	t.Helper()
	for f, keys := range p.byFramework {
		if lost := keys.Lost(t.Context()); len(lost) > 0 {
			total.ForeignKeysTouched += len(lost)
			t.Errorf("among the keys of %s, these existed only in Redis, and are gone: %q", f.name, lost)
		}
	}
}

func (p planted) playRepairs(t *testing.T, shops []*shop) {
	p.exec("ALTER TABLE shop.products ADD fax INT; ALTER TABLE shop.products DROP fax")
	for _, s := range shops {
		p.want("quiesce cache wait "+s.name, 0)
		p.awaitFollowing(s.name)
	}
	p.check(t)

	(&round{world: p.world, shops: shops}).warm()
	p.exec("TRUNCATE shop.products")
	for _, s := range shops {
		p.awaitBarrier(s.name, p.answerCarefully)

		keys := keysOf(strings.Replace(s.template, "{id}", "%d", 1), 1, rows)
		if left := p.byFramework[s.framework].Client.Exists(t.Context(), keys...).Val(); left > 0 {
			total.StaleAtRest += int(left)
			t.Errorf("after a true barrier, %s has %d keys of deleted rows, want none", s.name, left)
		}
	}
	p.check(t)
}

// choices matches the fixed alternatives of a template, such as {de|en}.
var choices = regexp.MustCompile(`\{([^{}|]*)\|[^{}]*\}`)

// plantedInFile has other programs' data among the keys of each template of caches.yaml.
type plantedInFile struct {
	*world
	keys              *bystanders.Keys
	caches, templates []string
}

func (w *world) plantAmongFile() *plantedInFile {
	var file struct {
		Caches map[string]struct{ Adopt []string }
	}
	must(w.t, yaml.Unmarshal([]byte(w.Must(w.t, "cat caches.yaml")), &file))

	p := &plantedInFile{world: w, keys: &bystanders.Keys{Client: services.GoRedis(w.redis)}}
	for name, cache := range file.Caches {
		p.caches = append(p.caches, name)
		for _, template := range cache.Adopt {
			template = choices.ReplaceAllString(template, "$1")
			if strings.Contains(template, "{") { // a template without a column fits only the cache's own key
				p.templates = append(p.templates, template)
			}
		}
	}
	if len(p.templates) == 0 {
		w.t.Fatal("caches.yaml has no template with a column")
	}

	p.plant()
	return p
}

// plant uses both numbers and words, because the file does not have the types of the columns.
func (p *plantedInFile) plant() {
	for _, template := range p.templates {
		for _, numeric := range []bool{true, false} {
			must(p.t, p.keys.Plant(p.t.Context(), bystanders.Template{Text: template, Numeric: numeric}))
		}
	}
}

func (p *plantedInFile) check(t *testing.T) {
	t.Helper()
	if lost := p.keys.Lost(t.Context()); len(lost) > 0 {
		total.ForeignKeysTouched += len(lost)
		t.Errorf("these keys existed only in Redis, and are gone: %q", lost)
	}
}

// adoptAgain removes the caches, and applies the file once more, now that the planted keys exist.
func (p *plantedInFile) adoptAgain(t *testing.T) {
	for _, name := range p.caches {
		p.want("quiesce cache rm "+name, 0)
	}
	p.want("quiesce apply -f caches.yaml --yes", 0)

	for _, name := range p.caches {
		p.awaitBarrier(name, nil)
	}
	p.check(t)
	p.plant()
}

// truncate empties tables, and plays an operator who names the planted keys when a repair asks, and then approves the rest.
func (p *plantedInFile) truncate(t *testing.T, tables ...string) {
	for _, table := range tables {
		p.exec("TRUNCATE shop." + table)
	}

	for _, name := range p.caches {
		p.awaitBarrier(name, p.answerCarefully)
	}
	p.check(t)
}
