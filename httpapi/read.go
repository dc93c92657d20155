package httpapi

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humagin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/errorrate"
	"github.com/quiescehq/quiesce/internal/selfreport"
)

// view is the state for one read, with the present cluster time. The state's own time only advances with entries.
type view struct {
	*fsm.State
	now uint64
	who caller // who will see the result; the zero value may see no key

	errors  *errorrate.Ledger
	reports *selfreport.Board
	stale   *staleReports
}

// sessionName returns the name of a session for people: its own name, or SERVICE/NAME if it is the lease of an
// instance.
func (v view) sessionName(id string) string {
	session, _ := v.Session(id)
	if i, ok := v.Instance(session.Instance); ok {
		return i.Service + "/" + i.Name
	}
	return session.Name
}

func (v view) since(t uint64) uint64 { return minus(v.now, t) }
func (v view) until(t uint64) uint64 { return minus(t, v.now) }

func minus(a, b uint64) uint64 {
	if a <= b {
		return 0
	}
	return a - b
}

func (s *Server) view(f func(v view)) {
	now := s.rep.Now()
	s.rep.View(func(st *fsm.State) {
		f(view{State: st, now: max(now, st.Now()), errors: s.cfg.Errors, reports: s.cfg.Reports, stale: &s.stale})
	})
}

// fresh returns when a view shows everything that was acknowledged before the call. With api.Stale it returns at once.
func (s *Server) fresh(ctx context.Context, consistency string) error {
	if consistency == api.Stale {
		return nil
	}
	err := s.rep.Read(ctx)
	s.takeTurn()
	if err != nil {
		return unread(err)
	}
	return nil
}

// Consistent is the query of every read.
type Consistent struct {
	Consistency string `query:"consistency" enum:"linearizable,stale" default:"linearizable" doc:"stale: answered from the state of whichever node is asked"`
}

// Listing is the query of every collection.
type Listing struct {
	Polled
	Limit  int    `query:"limit" minimum:"1" maximum:"1000" default:"100"`
	Cursor string `query:"cursor" maxLength:"1024" doc:"As the preceding page gave it"`
}

func (l *Listing) listing() *Listing { return l }

// Named is the query of a collection whose rows have names.
type Named struct {
	Listing
	Prefix string `query:"prefix" maxLength:"256" doc:"Only names that begin so"`
}

// among reports whether a state is among those that were requested. None means any.
func among[S ~string](wanted []string, state S) bool {
	return len(wanted) == 0 || slices.Contains(wanted, string(state))
}

// refuseRepeated refuses a query parameter that occurs twice but has one value, because huma would silently ignore one
// of them.
func refuseRepeated(ctx huma.Context, next func(huma.Context)) {
	if u := ctx.URL(); u.RawQuery != "" {
		given := u.Query()
		for _, p := range ctx.Operation().Parameters {
			if p.In == "query" && len(given[p.Name]) > 1 && !(p.Explode != nil && *p.Explode) {
				invalid("query."+p.Name, "must be given once: it takes one value").write(humagin.Unwrap(ctx))
				return
			}
		}
	}
	next(ctx)
}

func (n *Named) only() string { return "" }

// concerns is for tables whose keys are names.
func (n *Named) concerns(_ view, name string) bool { return strings.HasPrefix(name, n.Prefix) }

// item registers the read of one object, which can also wait for changes. The operation's id begins with the name of
// the table. find returns a code if the object does not exist. A version other than 0 becomes the entity tag.
func item[A any](s *Server, path, id string, find func(v view, subject string) (a A, version uint64, code fsm.Code)) {
	look(s, path, id, func(ctx context.Context, in *Polled) (*answer[A], error) {
		subject, p := exchangeOf(ctx).subject()
		if p != nil {
			return nil, p
		}
		if err := s.fresh(ctx, in.Consistency); err != nil {
			return nil, err
		}
		out := &answer[A]{Status: http.StatusOK}
		var version uint64
		var code fsm.Code
		var about []string
		who, visible := exchangeOf(ctx).who(), false
		table, _, _ := strings.Cut(id, ".")
		err := s.poll(ctx, in, reading{from: sourcesOf(table, subject), show: func(v view) []string {
			out.Body, version, code = find(v.seenBy(who), subject)
			out.Index = v.Revision()
			about, visible = v.names(table, subject), v.visible(who, levels[id], table, subject)
			if code != "" {
				return nil
			}
			return []string{subject}
		}})
		if err != nil {
			return nil, err
		}
		if code != "" {
			return nil, absent(code, subject, out.Index)
		}
		if !visible {
			return nil, who.lacks(levels[id], append(about, access.All)[0])
		}
		out.ETag = etag(version)
		seen := exchangeOf(ctx).gin.GetHeader(api.HeaderIfNoneMatch)
		if version != 0 && (seen == "*" || strings.Contains(seen, out.ETag)) {
			out.Status = http.StatusNotModified
		}
		return out, nil
	})
}

// collection registers the read of a table: linearizable or stale, paged, and as a long poll.
func collection[I, A any, Q interface {
	*I
	listing() *Listing
}](s *Server, path, id, table string, list func(v view, q Q, p *page) A) {
	look(s, path, id, func(ctx context.Context, in *I) (*answer[A], error) {
		q := Q(in)
		l := q.listing()
		after, err := l.last(id)
		if err != nil {
			return nil, err
		}
		if err := s.fresh(ctx, l.Consistency); err != nil {
			return nil, err
		}
		out := &answer[A]{Status: http.StatusOK}
		r := reading{from: sourcesOf(table, ""), show: func(v view) []string {
			who := exchangeOf(ctx).who()
			p := &page{kind: id, limit: l.Limit, after: after, index: v.Revision(), keys: []string{},
				next: func(name string) (string, bool) { return who.rights.Next(levels[id], name) },
				sees: func(key string) bool { return v.visible(who, levels[id], table, key) }}
			out.Body, out.Index = list(v.seenBy(who), q, p), p.index
			return p.shown()
		}}
		if f, has := any(q).(filter); has {
			r.from[0].key, r.concerns = f.only(), f.concerns
		}
		if err := s.poll(ctx, &l.Polled, r); err != nil {
			return nil, err
		}
		return out, nil
	})
}

// filter is a query that selects rows of a table.
type filter interface {
	// only returns the key of the only row that can be selected, or "" if there can be several.
	only() string
	// concerns reports whether a changed row may be selected now, or may have been before.
	concerns(v view, key string) bool
}

// page collects the rows of one answer, and knows where the next page begins.
type page struct {
	kind  string
	after string // key of the last row of the previous page; empty for the first page
	limit int
	index uint64
	keys  []string              // of its rows, as in changes of the state
	sees  func(key string) bool // reports whether the caller may see a row
	bytes int                   // approximate size of its rows in the answer
	more  bool

	next func(name string) (string, bool) // returns the first name from this one on that the caller may see
}

// pageBytesMax ends a page early if its rows are large. A single row may be larger.
const pageBytesMax = 1 << 20

// sized returns the row, and adds its size to the page.
func sized[T any](p *page, row T) T {
	p.bytes += textBytes(reflect.ValueOf(row))
	return row
}

// textBytes returns the length of all texts in a value of package api, plus a constant for each other field.
func textBytes(v reflect.Value) int {
	const number = 8
	n := number
	switch v.Kind() {
	case reflect.String:
		n += v.Len()
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			n += textBytes(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			n += textBytes(v.Field(i))
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 { // a json.RawMessage
			return n + v.Len()
		}
		for i := range v.Len() {
			n += textBytes(v.Index(i))
		}
	case reflect.Map:
		for i := v.MapRange(); i.Next(); {
			n += textBytes(i.Key()) + textBytes(i.Value())
		}
	}
	return n
}

// A cursor has the kind of its list, one of these separators, and the key of the last row.
const (
	beforePlainKey  = "\x00"
	beforeSealedKey = "\x01"
)

// cursorCipher encrypts the secret keys in cursors. Its key lasts as long as the process, which is enough while the leader stays.
var cursorCipher = sync.OnceValue(func() cipher.AEAD {
	key := make([]byte, 32)
	rand.Read(key)
	block, _ := aes.NewCipher(key) // the key has a valid length
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
})

// last returns the key of the last row of the previous page, or "" for the first page.
func (l *Listing) last(kind string) (string, error) {
	if l.Cursor == "" {
		return "", nil
	}
	b, err := base64.RawURLEncoding.DecodeString(l.Cursor)
	after, isOurs := strings.CutPrefix(string(b), kind+beforePlainKey)
	if sealed, isSealed := strings.CutPrefix(string(b), kind+beforeSealedKey); isSealed {
		opened, err := cursorCipher().Open(nil, nil, []byte(sealed), nil)
		if err != nil {
			return "", invalid("query.cursor", "is from another node or from before a restart; begin again with the first page")
		}
		after, isOurs = string(opened), true
	}

	if err != nil || !isOurs {
		return "", invalid("query.cursor", "must be the cursor of an earlier answer of this list")
	}
	return after, nil
}

// before returns the id below which a page begins if the newest rows come first, or 0 for the first page.
func (p *page) before() uint64 {
	id, _ := strconv.ParseUint(p.after, 10, 64)
	return id
}

// named is row for a table that is read in the order of its names, beginning at max(p.after, prefix).
func (p *page) named(name, prefix string) (take, further bool) {
	if !strings.HasPrefix(name, prefix) {
		return false, name < prefix
	}
	return p.row(name, true)
}

// row reports whether the page includes a row, and whether to continue with further rows.
func (p *page) row(key string, wanted bool) (take, further bool) {
	switch {
	case !wanted, key == p.after, !p.sees(key):
		return false, true
	case len(p.keys) == p.limit, p.bytes >= pageBytesMax:
		p.more = true
		return false, false
	}
	p.keys = append(p.keys, key)
	return true, true
}

// shown returns the keys of the page's rows, which a long poll compares.
func (p *page) shown() []string {
	if p.more {
		return append(p.keys, "and more")
	}
	return p.keys
}

func (p *page) head() api.Page {
	out := api.Page{Index: p.index}
	if p.more {
		out.Cursor = base64.RawURLEncoding.EncodeToString([]byte(p.kind + beforePlainKey + p.keys[len(p.keys)-1]))
	}
	return out
}

// headOfRows is head for a list of events or dead letters, whose cursor must not show a secret key.
func (p *page) headOfRows(v view) api.Page {
	out := p.head()
	if !p.more {
		return out
	}

	last := p.keys[len(p.keys)-1]
	if cache, _, _ := strings.Cut(last, "\x00"); v.hasSecretKey(cache) {
		out.Cursor = base64.RawURLEncoding.EncodeToString(cursorCipher().Seal([]byte(p.kind+beforeSealedKey), nil, []byte(last), nil))
	}
	return out
}
