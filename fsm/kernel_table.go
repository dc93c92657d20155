package fsm

import (
	"bytes"
	"strconv"

	"github.com/tidwall/btree"
)

// ordered is the type of a table's key.
type ordered interface{ string | uint64 }

// table is one ordered, copy-on-write table of the state. Values are immutable once stored.
//
// It is an interface because Go compiles all methods of a generic type again in each package that imports a struct with
// such a field, and many packages import State. Fields that every request uses have the type rowTree itself, which saves an
// allocation per key.
type table[K ordered, V any] interface {
	len() int
	has(K) bool
	get(K) (V, bool)
	peek(K) *V // returns the stored value without a copy, or nil; it is valid until the row changes
	set(K, V)
	put(K, V) // stores a row without notifying watchers
	delete(K) (V, bool)
	ascend(from K, visit func(K, V) bool) // visits the rows in order, from the given key, until visit returns false
	descend(from K, visit func(K, V) bool)
}

// rowTree is the implementation of table.
type rowTree[K ordered, V any] struct {
	collection[K]
	notify *[]Change // where changes are reported for watchers; nil: nowhere
	key    func(K) string
}

// collection is the part of a table that does not depend on the type of its values. Go compiles a generic type again
// for each combination of types, so code that does not need V is here.
type collection[K ordered] struct {
	name    string
	tree    btree.Map[K, record]
	hashed  Digest // of the rows that are not pending
	pending backlog
	lazy    int           // number of rows that may wait to be hashed; see pendingMax
	bytes   *int          // total size of the state's hashed rows; belongs to the kernel
	buffer  bytes.Buffer  // of hashOldest
	fresh   func() record // returns an empty record, to decode into
	tally   tally

	omitEmpty bool // see optional
}

// record is a *row of any table.
type record interface {
	noted() *note
	fields() (key, value any) // returns their addresses
	forget()                  // deletes the value
}

// row is stored by address, so that the tree moves only a few bytes per row when it makes room. The value is immutable.
type row[K ordered, V any] struct {
	note
	key   K
	value V
}

// note is a table's internal data about a row.
type note struct {
	digest Digest // zero until the row is hashed
	token  uint64 // that the row counts for; see tally
	size   uint32 // bytes of the encoded row; zero until the row is hashed
	stage  stage
}

func (n *note) noted() *note                  { return n }
func (r *row[K, V]) fields() (key, value any) { return &r.key, &r.value }
func (r *row[K, V]) forget()                  { r.value = *new(V) }

// newTable adds a table to the state. Snapshots, digests and clones cover every table that is created here.
func newTable[K ordered, V any](k *kernel, name string) *rowTree[K, V] {
	t := &rowTree[K, V]{notify: &k.changes, key: keyText[K]}
	t.collection = collection[K]{name: name, bytes: &k.bytes, lazy: pendingMax, fresh: func() record { return new(row[K, V]) }}
	k.tables = append(k.tables, &t.collection)
	return t
}

// large marks a table with large rows.
func (t *rowTree[K, V]) large() *rowTree[K, V] {
	t.lazy = pendingLargeMax
	return t
}

// optional marks a table that snapshots leave out while it is empty, so that earlier versions can read them until it is used.
func (t *rowTree[K, V]) optional() *rowTree[K, V] {
	t.omitEmpty = true
	return t
}

// silent marks a table whose changes are not reported to watchers.
func (t *rowTree[K, V]) silent() *rowTree[K, V] {
	t.notify = nil
	return t
}

func keyText[K ordered](k K) string {
	switch k := any(k).(type) {
	case string:
		return k
	case uint64:
		return strconv.FormatUint(k, 10)
	}
	panic("fsm: no such key")
}

func (t *collection[K]) len() int { return t.tree.Len() }

func (t *collection[K]) has(k K) bool {
	_, ok := t.tree.Get(k)
	return ok
}

func (t *rowTree[K, V]) get(k K) (v V, ok bool) {
	if r, ok := t.tree.Get(k); ok {
		return r.(*row[K, V]).value, true
	}
	return v, false
}

func (t *rowTree[K, V]) peek(k K) *V {
	if r, ok := t.tree.Get(k); ok {
		return &r.(*row[K, V]).value
	}
	return nil
}

func (t *rowTree[K, V]) set(k K, v V) {
	if inspectRow != nil {
		inspectRow(t.name, k, v)
	}
	t.put(k, v)
	t.changed(k, false)
}

// inspectRow is called with every row that a command stores. It is nil outside tests.
var inspectRow func(table string, key, value any)

func (t *rowTree[K, V]) put(k K, v V) { t.store(k, &row[K, V]{key: k, value: v}) }

func (t *collection[K]) store(k K, r record) {
	if old, replaced := t.tree.Set(k, r); replaced {
		t.drop(old)
	}
	t.tally.enter(r)
	t.await(r)
}

func (t *rowTree[K, V]) delete(k K) (v V, ok bool) {
	old, ok := t.tree.Delete(k)
	if !ok {
		return v, false
	}
	v = old.(*row[K, V]).value
	t.drop(old)
	t.changed(k, true)
	return v, true
}

func (t *rowTree[K, V]) changed(k K, gone bool) {
	if t.notify != nil {
		*t.notify = append(*t.notify, Change{Table: t.name, Key: t.key(k), Deleted: gone})
	}
}

func (t *rowTree[K, V]) ascend(from K, visit func(K, V) bool) {
	t.tree.Ascend(from, func(k K, r record) bool { return visit(k, r.(*row[K, V]).value) })
}

func (t *rowTree[K, V]) descend(from K, visit func(K, V) bool) {
	t.tree.Descend(from, func(k K, r record) bool { return visit(k, r.(*row[K, V]).value) })
}

// take makes an empty table a copy of another table of the same type.
func (t *collection[K]) take(from section) {
	of := from.(*collection[K])
	of.hashOldest(0) // rows that both tables have must not change any more
	t.tree, t.hashed = *of.tree.Copy(), of.hashed
}
