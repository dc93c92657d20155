package redisquiesce_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/mapping"
)

type user struct {
	ID      int
	Name    string
	Friends []*user
	Scratch any `quiesce:"-"`
}

// typed returns a cache without checks, and the number of its loads.
func typed[K comparable, V any](s store, template string, load func(K) (V, error)) (*redisquiesce.Typed[K, V], *int) {
	s.Helper()
	loads := new(int)
	c, err := redisquiesce.NewTyped(newCache(s.T, s.client), s.prefix+template, time.Hour, func(_ context.Context, key K) (V, error) {
		*loads++
		return load(key)
	}, redisquiesce.NotFound(sql.ErrNoRows), redisquiesce.CheckShare(0))
	if err != nil {
		s.Fatal(err)
	}
	return c, loads
}

func loadUser(id int) (user, error) {
	if id < 0 {
		return user{}, sql.ErrNoRows
	}
	return user{ID: id, Name: "Ada", Scratch: "left out"}, nil
}

func TestTyped_AnythingButItsOwnValueIsAMissAndIsReplaced(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	type older struct{ ID int }
	old, _ := typed(s, "{id}", func(id int) (older, error) { return older{id}, nil })
	users, loads := typed(s, "{id}", loadUser)
	key := s.prefix + "1"
	for i, replace := range []func(){
		func() { _, _ = old.Get(t.Context(), 1) },
		func() { s.do("SET", key, `{"ID":1}`) },
		func() { s.do("SET", key, "") },
		func() { s.do("APPEND", key, "x") },
		func() { s.do("SET", key, s.do("GETRANGE", key, 0, 11)) },
	} {
		replace()
		for round := range 3 {
			before := *loads
			if got, err := users.Get(t.Context(), 1); err != nil || got.Name != "Ada" || got.Scratch != nil {
				t.Errorf("case %d: %+v, %v", i, got, err)
			}
			if loaded := *loads > before; round != 1 && loaded != (round == 0) {
				t.Errorf("case %d, round %d: loaded is %t", i, round, loaded)
			}
		}
	}
}

func TestTyped_SpreadsExpiriesAndRemembersAbsentRowsBriefly(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	users, loads := typed(s, "{id}", loadUser)
	var ids []int
	for id := -1; id < 150; id++ {
		ids = append(ids, id)
	}
	got, err := users.GetMany(t.Context(), ids, func(_ context.Context, ids []int) (map[int]user, error) {
		found := map[int]user{}
		for _, id := range ids {
			if u, err := loadUser(id); err == nil {
				found[id] = u
			}
		}
		return found, nil
	})
	if err != nil || len(got) != 150 || got[7].ID != 7 {
		t.Fatalf("%d values: %v", len(got), err)
	}
	if _, err := users.Get(t.Context(), -1); !errors.Is(err, sql.ErrNoRows) || !errors.Is(err, redisquiesce.ErrNotFound) {
		t.Errorf("got %v, want an error that is both sql.ErrNoRows and ErrNotFound", err)
	}
	if got, err := users.GetMany(t.Context(), []int{7, 7, 200}, nil); err != nil || len(got) != 2 || *loads != 1 {
		t.Errorf("%v after %d single loads: %v", got, *loads, err)
	}
	var ttls []time.Duration
	for _, id := range ids {
		ttls = append(ttls, s.client.PTTL(t.Context(), s.prefix+strconv.Itoa(id)).Val())
	}
	shortest, longest := slices.Min(ttls[1:]), slices.Max(ttls[1:])
	if ttls[0] > 5*time.Second || shortest < 53*time.Minute || longest > time.Hour || longest-shortest < 3*time.Minute {
		t.Errorf("the absent row expires in %v, and the others in %v to %v", ttls[0], shortest, longest)
	}
}

func TestTyped_CachesNoOtherRowUnderTheKeyZero(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ key, rowID, wantLoads int }{
		"a query that has left the zero out": {key: 0, rowID: 1, wantLoads: 2},
		"the row zero":                       {key: 0, rowID: 0, wantLoads: 1},
		"a query without the column":         {key: 5, rowID: 0, wantLoads: 1},
		"a related row":                      {key: 5, rowID: 77, wantLoads: 1},
	} {
		users, loads := typed(newStore(t), name+":{id}", func(int) (user, error) { return user{ID: c.rowID}, nil })
		for range 2 {
			_, err := users.Get(t.Context(), c.key)
			must(t, err)
		}
		if *loads != c.wantLoads {
			t.Errorf("%s: two reads have made %d loads, want %d", name, *loads, c.wantLoads)
		}
	}
}

func TestTyped_CachesTheFirstPageButNoRowUnderTheNilUUID(t *testing.T) {
	t.Parallel()
	type item struct {
		ID     [16]byte
		Cursor int
	}
	s := newStore(t)
	next := item{ID: [16]byte{1}, Cursor: 20}
	items, _ := typed(s, "item:{id}", func([16]byte) (item, error) { return next, nil })
	feed, err := redisquiesce.NewTyped(s.process(), s.prefix+"feed:{cursor}", time.Hour, func(context.Context, int) (item, error) { return next, nil },
		redisquiesce.DependsOn(s.prefix+"any:items"))
	must(t, err)

	_, err = items.Get(t.Context(), [16]byte{})
	must(t, err)
	_, err = feed.Get(t.Context(), 0)
	must(t, err)
	itemKey, _ := items.Key([16]byte{})
	if hasItem, hasPage := s.do("EXISTS", itemKey), s.do("EXISTS", s.prefix+"feed:0"); hasItem != int64(0) || hasPage != int64(1) {
		t.Errorf("Redis has %v items and %v pages, want only the page", hasItem, hasPage)
	}
}

func TestTyped_CachesAValueWithoutAKey(t *testing.T) {
	t.Parallel()
	settings, loads := typed(newStore(t), "settings", func(struct{}) (string, error) { return "dark", nil })
	for range 2 {
		if got, err := settings.Get(t.Context(), struct{}{}); got != "dark" || *loads != 1 {
			t.Errorf(`got %q after %d loads, want "dark" after 1: %v`, got, *loads, err)
		}
	}
}

func TestTyped_ServesAValueThatCannotBeEncoded(t *testing.T) {
	t.Parallel()
	users, _ := typed(newStore(t), "{id}", func(id int) (*user, error) {
		u := &user{ID: id}
		u.Friends = []*user{u}
		return u, nil
	})
	if got, err := users.GetMany(t.Context(), []int{1}, nil); err != nil || got[1].Friends[0].ID != 1 {
		t.Errorf("want user 1 with friend 1, got %d users and error %v", len(got), err)
	}
}

func refusalOf[K comparable, V any](cache *redisquiesce.Cache, template string, options ...redisquiesce.TypedOption) error {
	_, err := redisquiesce.NewTyped(cache, template, time.Hour, func(context.Context, K) (none V, _ error) { return }, options...)
	return err
}

// unconnected returns a store for tests that send no command.
func unconnected(t *testing.T) store { return store{T: t, client: (*redis.Client)(nil)} }

func TestNewTyped_SaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	c := newCache(t, unconnected(t).client)
	for text, err := range map[string]error{
		"has no partner":               refusalOf[int, user](c, "user:{id"),
		"put a colon before {b}":       refusalOf[struct{ A, B int }, user](c, "user:{a}{b}"),
		"name the column in braces":    refusalOf[int, user](c, "user:%d"),
		"one field for each":           refusalOf[struct{ A, B int }, user](c, "user:{a}"),
		"field for {c}":                refusalOf[struct{ A, B int }, user](c, "user:{a}:{c}"),
		"has the type time.Time":       refusalOf[time.Time, user](c, "user:{born}"),
		"also be a column":             refusalOf[int, user](c, "user:{id}", redisquiesce.DependsOn("role:{role_id}")),
		"the cache's own keys":         refusalOf[int, user](c, "user:{id}", redisquiesce.DependsOn("user:{id}")),
		"as in 5*time.Second":          refusalOf[int, user](c, "user:{id}", redisquiesce.MaxStale(5)),
		"the bound that Strict needs":  refusalOf[int, user](c, "user:{id}", redisquiesce.MaxStale(0), redisquiesce.Strict()),
		"is a family":                  refusalOf[int, user](c, "user:{id}:{en|de}"),
		"none of the spellings":        refusalOf[int, user](c, "user:{id:base64}"),
		`out with the tag quiesce:"-"`: refusalOf[int, struct{ Extra error }](c, "user:{id}"),
	} {
		if !errors.Is(err, redisquiesce.ErrValue) || !strings.Contains(err.Error(), text) {
			t.Errorf("want %q in: %v", text, err)
		}
	}
}

func TestTyped_HasOnlyKeysThatTheLeaderRemoves(t *testing.T) {
	t.Parallel()
	type row struct {
		ShopID int64
		Class  string `gorm:"column:kind"`
		Sum    [16]byte
		Name   sql.NullString
	}
	seed := tier.Seed()
	r := rand.New(rand.NewPCG(seed, 0))
	text := func() (s string) {
		letters := []string{"a", "b", "Z", "ä", "İ", "中", "😀", "7", " ", ":", "-", "%3A", "{", "}", "\n", "\xff", strings.Repeat("x", 250)}
		for range r.IntN(4) {
			s += letters[r.IntN(1+r.IntN(len(letters)))]
		}
		return s
	}
	names := []string{"shop_id", "kind", "sum", "name"}
	for _, template := range []string{"r:{shop_id}:{kind}:{sum}:{name}", "{{s{shop_id}}}{sum:UUID}/{name}--{kind}!", "r{kind}:{name}:{sum:HEX}:{shop_id}"} {
		rows, _ := typed(unconnected(t), template, func(key row) (row, error) { return key, nil })
		for _, c := range []struct{ collation, fold, escape string }{
			{"utf8mb4_general_ci", "both", ""}, {"utf8mb4_0900_ai_ci", "both", "percent"}, {"utf8mb4_bin", "", "percent"},
		} {
			var columns []mapping.Column
			for i, columnType := range []string{"bigint", "varchar(255)", "binary(16)", "varchar(255)"} {
				columns = append(columns, mapping.NewColumn(names[i], columnType, false))
				columns[i].KeyPart = i + 1
			}
			columns[1].Collation, columns[3].Collation = c.collation, c.collation
			leader, err := mapping.Compile(mapping.Spec{Source: "s", Target: "t", Table: "rows", PrimaryKey: names, Key: template,
				Mode: mapping.Invalidate, Fold: c.fold, Escape: c.escape}, 1, columns)
			if err != nil {
				t.Fatal(err)
			}
			cached := 0
			for range 2000 {
				key := row{int64(r.Uint64()), text(), [16]byte{0xab, 5: byte(r.Int())}, sql.NullString{String: text(), Valid: r.IntN(9) > 0}}
				name, cachable := rows.Key(key)
				if !cachable {
					continue
				}
				cached++
				tuple, why := leader.RowKey([]mapping.Cell{{Bytes: fmt.Append(nil, key.ShopID)}, {Bytes: []byte(key.Class)}, {Bytes: key.Sum[:]},
					{Bytes: []byte(key.Name.String), Null: !key.Name.Valid}})
				if tuple == nil || !slices.Contains(leader.Keys(tuple), name) {
					t.Fatalf("seed %d, %v: the leader does not remove %q, and has %q %s", seed, c, name, tuple, why)
				}
			}
			if cached < 1000 {
				t.Errorf("seed %d: only %d keys %s are cached", seed, cached, template)
			}
		}
	}
}
