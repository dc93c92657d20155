package rediscache

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// use does with a mapping's keys what deliveries, comparisons, repairs and the display of a key do.
func use(ctx context.Context, target *redisTarget, m *mapping.Mapping) error {
	tuples := [][]string{{"1"}, {"2"}, {"3"}} // written, removed, and of another type
	var writes []Guarded
	var keys, guards []string
	var pairs []KeyPair
	kind := m.Spec().Encoding.Type()
	var requests []KeyRequest
	for i, tuple := range tuples {
		var row *mapping.Row
		if i == 0 {
			row = &mapping.Row{Key: tuple, PK: tuple, Values: []mapping.Cell{{Bytes: []byte("1")}}}
			if m.IsGroup() {
				row.Values[0].Bytes = []byte(`["1","2"]`)
			}
		}
		rendered, err := m.AppendWrites(nil, tuple, row, 5)
		if err != nil {
			return err
		}
		write := Guarded{Token: 5, Write: rendered[0]}
		if m.Spec().ReadersFill() {
			write.Readers = SDKReaders
		}
		writes = append(writes, write)
		key := rendered[0].Key
		keys, guards = append(keys, key), append(guards, m.Guard(key))
		pairs = append(pairs, KeyPair{Key: key, Guard: m.Guard(key), Only: m.Removes()})
		requests = append(requests, KeyRequest{Key: key, Type: kind, Forever: m.Spec().TTLMillis == 0})
	}
	if m.OnlyRemoves() {
		values, err := target.Peek(ctx, []string{"order:text", "order:hash"})
		if err != nil || values[0].Denied || values[1].Denied {
			return errors.Join(err, ErrDenied)
		}
	}
	batch, err := target.Begin(ctx, keys)
	if err != nil {
		return err
	}
	defer batch.Close()
	_, err = batch.Apply(ctx, writes)
	_, readErr := target.Read(ctx, requests)
	_, guardErr := target.Guards(ctx, guards)
	_, markerErr := target.Markers(ctx, "c1", nil)
	if err = errors.Join(err, readErr, guardErr, markerErr, target.MayWrite(ctx, m, keys[0]), batch.Invalidate(ctx, pairs)); err != nil {
		return err
	}
	if denied, _ := target.Denied(); denied {
		return ErrDenied
	}
	if _, err := target.WriteClaims(ctx, Claims{}, "{}", "c1/cache", nil); err != nil {
		return err
	}
	if _, err := target.ReadClaims(ctx, Claims{}, []string{"c1/cache"}); err != nil {
		return err
	}
	sweep, err := target.BeginSweep(ctx)
	if err != nil {
		return err
	}
	defer sweep.Close()
	_, err = sweep.Scan(ctx, "order:*", 0)
	return err
}

// An account with exactly the printed rights can do everything that its mapping needs. With any one right less it
// cannot.
func TestGrants_AreEnoughAndNoMore(t *testing.T) {
	t.Parallel()
	s := ownServer(t)
	id, v := mapping.NewColumn("id", "int", false), mapping.NewColumn("v", "int", true)
	id.KeyPart = 1
	for name, change := range map[string]func(*mapping.Spec){
		"json":             func(*mapping.Spec) {},
		"json, tag":        func(s *mapping.Spec) { s.Key = "{{order:{id}}}:v" },
		"hash":             func(s *mapping.Spec) { s.Encoding, s.OwnsPrefix = mapping.Hash, true },
		"hash with ttl":    func(s *mapping.Spec) { s.Encoding, s.TTLMillis, s.GuardPrefix = mapping.Hash, 60_000, "mine:" },
		"key with a space": func(s *mapping.Spec) { s.Key = "my order:{id}" },
		"set":              func(s *mapping.Spec) { s.Encoding, s.KeyColumns, s.Group = mapping.Set, s.PrimaryKey, &mapping.Group{} },
		"zset": func(s *mapping.Spec) {
			s.Encoding, s.KeyColumns, s.Group = mapping.SortedSet, s.PrimaryKey, &mapping.Group{Score: "v"}
		},
		"invalidate": func(s *mapping.Spec) { s.Mode, s.Encoding = mapping.Invalidate, "" },
	} {
		spec := mapping.Spec{Source: "s", Table: "t", PrimaryKey: []string{"id"}, Target: "c", Key: "order:{id}", Mode: mapping.WriteThrough, Encoding: mapping.JSON, Columns: []mapping.ColumnSpec{{Name: "v"}}}
		change(&spec)
		m, err := mapping.Compile(spec, 1, []mapping.Column{id, v})
		if err != nil {
			t.Fatal(err)
		}
		admin := openTarget(t, s, nil)
		words := strings.Fields(strings.Replace(admin.Grants("app", m), passwordPlaceholder, ">secret", 1))
		var unfilled []any
		for word := range strings.FieldsSeq(admin.Grants("forgetful", m)) {
			unfilled = append(unfilled, word)
		}
		if err := s.control.Do(t.Context(), unfilled...).Err(); err == nil || !strings.Contains(err.Error(), passwordPlaceholder) {
			t.Errorf("%s: with the placeholder for a password: %v", name, err)
		}
		attempt := func(without string) error {
			// As at the first time: the server does not have the scripts, a reader has a lease, a key is another
			// program's list, and the connection is new.
			s.do(t, "FLUSHALL")
			s.do(t, "SCRIPT", "FLUSH")
			s.do(t, "HSET", m.Guard(m.Key([]string{"1"})), "l", "reader", "x", "1")
			s.do(t, "RPUSH", m.Key([]string{"3"}), "job")
			s.do(t, "SET", "order:text", "1")
			s.do(t, "HSET", "order:hash", "v", "1")
			_ = s.control.Do(t.Context(), "ACL", "DELUSER", "app").Err()
			args := make([]any, 0, len(words))
			for _, word := range words {
				if word != without {
					args = append(args, word)
				}
			}
			s.do(t, args...)
			target := openTarget(t, s, func(c *Config) { c.Username, c.Password = "app", "secret" })
			return use(t.Context(), target, m)
		}
		if err := attempt(""); err != nil {
			t.Errorf("%s: %v\n%s", name, err, strings.Join(words, " "))
			continue
		}
		granted := slices.DeleteFunc(slices.Clone(words), func(word string) bool {
			// Without the first, the client uses an older protocol. TestRoom_KeyThatWouldOutgrowItIsRemoved needs the second.
			failsSilently := word == "+hello" || word == "+memory|usage"
			return !strings.HasPrefix(word, "~") && !strings.HasPrefix(word, "+") || failsSilently
		})
		for _, word := range granted {
			if attempt(word) == nil {
				t.Errorf("%s: %s is granted and not needed", name, word)
			}
		}
	}
}

func TestAccessString_HasTheRulesOfTheCommandAndNoPassword(t *testing.T) {
	t.Parallel()
	s := ownServer(t)
	id := mapping.NewColumn("id", "int", false)
	id.KeyPart = 1
	for _, key := range []string{"order:{id}", "my order:{id}", `it's "a*:{id}`} {
		spec := mapping.Spec{Source: "s", Table: "t", PrimaryKey: []string{"id"}, Target: "c", Key: key,
			Mode: mapping.WriteThrough, Encoding: mapping.JSON, Columns: []mapping.ColumnSpec{{Name: "id"}}}
		m, err := mapping.Compile(spec, 1, []mapping.Column{id})
		if err != nil {
			t.Fatal(err)
		}
		rules := AccessString(openTarget(t, s, nil).Grants("app", m))
		if strings.Contains(rules, "reset") || strings.Contains(rules, ">") {
			t.Errorf("ElastiCache takes no password and no reset: %s", rules)
		}
		args := []any{"ACL", "SETUSER", "app", "reset", ">secret"}
		for rule := range strings.FieldsSeq(rules) {
			args = append(args, rule)
		}
		s.do(t, args...)
		s.do(t, "FLUSHALL")
		s.do(t, "HSET", m.Guard(m.Key([]string{"1"})), "l", "reader", "x", "1")
		s.do(t, "RPUSH", m.Key([]string{"3"}), "job")
		if err := use(t.Context(), openTarget(t, s, func(c *Config) { c.Username, c.Password = "app", "secret" }), m); err != nil {
			t.Errorf("%s: %v", rules, err)
		}
	}
}
