package mapping

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"
)

// ValueBytesMax is the size of the largest rendered value. A larger one would delay everything else on its Redis
// connection.
const ValueBytesMax = 8 << 20

var (
	// ErrUnrenderable means that a row's values do not fit the mapping: text that is not UTF-8, an invalid number, or a
	// row with another key. A retry would fail, too.
	ErrUnrenderable = errors.New("row cannot be rendered")
	// ErrTooLarge means that the value would exceed ValueBytesMax. A retry would fail, too.
	ErrTooLarge = errors.New("rendered value is too large")
)

// Cell is one column's value as the server printed it.
type Cell struct {
	Bytes []byte
	Null  bool
}

// Row is a row that was read. Key is its canonical key tuple, or nil if it has no key. PK is its primary key as the
// server printed it, with bytes in hexadecimal; reading the table continues after it. Values are in the order of the
// spec's columns.
type Row struct {
	Key      []string
	PK       []string
	Values   []Cell
	Excluded bool   // the mapping's where excludes the row, so it counts as missing
	NoKey    string // why Key is nil although no key column is NULL; otherwise empty
	Fault    error  // why a list of it cannot be rendered; an ErrUnrenderable or ErrTooLarge
	Twin     string // says which shards have a row with this key, if several do
}

// Bytes returns the size of the row's values.
func (r *Row) Bytes() (n int) {
	for _, cell := range r.Values {
		n += len(cell.Bytes)
	}
	return n
}

// BytesOf returns the size of the values of all rows.
func BytesOf(rows []Row) (n int) {
	for i := range rows {
		n += rows[i].Bytes()
	}
	return n
}

// Read has some rows that one statement has read.
type Read struct {
	By    *Mapping  // whose columns they have
	Began time.Time // they are at least as new as the table was then
	Rows  []*Row
}

// AppendWrites appends the writes for all keys of the tuple. A nil row means that the row certainly does not exist,
// never that it could not be read. token is the event's token: it determines the jitter of the TTL, so that every retry
// uses the same TTL. The writes share their value.
func (m *Mapping) AppendWrites(writes []Write, tuple []string, row *Row, token uint64) ([]Write, error) {
	if len(tuple) != len(m.keyColumns) {
		return writes, fmt.Errorf("%w: %d parts for %d key columns", ErrUnrenderable, len(tuple), len(m.keyColumns))
	}
	w, err := m.content(tuple, row)
	if err != nil {
		return writes, err
	}
	for i := range m.templates {
		w.Key = m.keyOf(i, tuple)
		w.Guard = GuardKey(m.guardPrefix, w.Key)
		if w.value() && !w.negative {
			w.TTLMillis = m.ttl(w.Key, token)
		}
		writes = append(writes, w.Write)
	}
	return writes, nil
}

// Render is [Mapping.AppendWrites] for the first key alone.
func (m *Mapping) Render(tuple []string, row *Row, token uint64) (Write, error) {
	var room [templatesMax]Write
	writes, err := m.AppendWrites(room[:0], tuple, row, token)
	if err != nil {
		return Write{}, err
	}
	return writes[0], nil
}

// content is a write without its key.
type content struct {
	Write
	negative bool
}

func (c *content) value() bool { return c.Op != OpDel && c.Op != OpDelFields }

func (m *Mapping) content(tuple []string, row *Row) (content, error) {
	return m.contentIn(nil, nil, tuple, row)
}

// contentIn returns the content. It may use room for the value and fields for the fields of a hash.
func (m *Mapping) contentIn(room []byte, fields []Field, tuple []string, row *Row) (content, error) {
	if m.spec.Mode == Invalidate {
		return content{Write: Write{Op: OpDel, Only: m.Removes()}}, nil
	}
	if row != nil {
		if err := m.checkRow(tuple, row); err != nil {
			return content{}, err
		}
	}
	if m.missing(row) {
		return m.gone(), nil
	}
	w, err := content{Write: Write{Op: m.op(), Replace: m.replaces()}}, error(nil)
	switch {
	case m.IsGroup():
		w.Value, err = row.Values[0].Bytes, tooLarge(len(row.Values[0].Bytes))
	case m.spec.Encoding == Hash:
		w.Fields, err = m.renderHash(fields, row)
	case m.spec.Encoding == JSON:
		w.Value, err = m.renderJSON(room, row)
	default:
		w.Value, err = m.renderSingle(row)
	}
	if err != nil {
		return content{}, err
	}
	return w, nil
}

func (m *Mapping) replaces() bool {
	return m.spec.OnWrongType == WrongTypeReplace || len(m.formerTypes) > 0
}

// Removes returns the Redis type that a key must have to be removed: the type that the mapping writes. It returns "" if
// a key of any type may be removed, because the mapping replaces other types, or because readers fill its keys and it
// does not set both on_wrong_type and an encoding.
func (m *Mapping) Removes() string {
	unlimited := m.spec.OnWrongType == "" || m.spec.Encoding == ""
	if m.spec.Mode == Invalidate && unlimited || m.replaces() {
		return ""
	}
	return m.spec.Encoding.Type()
}

// Type returns the type that keys have in Redis.
func (e Encoding) Type() string {
	switch e {
	case Hash:
		return TypeHash
	case Set:
		return TypeSet
	case SortedSet:
		return TypeSortedSet
	}
	return TypeString
}

func (m *Mapping) op() Op {
	hash := m.spec.Encoding == Hash
	switch ifPresent := m.spec.Mode == WriteIfPresent; {
	case m.spec.Encoding == Set:
		return OpMembers
	case m.spec.Encoding == SortedSet:
		return OpScoredMembers
	case hash && ifPresent:
		return OpHashIfPresent
	case hash:
		return OpHash
	case ifPresent:
		return OpSetIfPresent
	}
	return OpSet
}

// missing reports whether the row counts as missing: it does not exist, where excludes it, or it has no text to write.
func (m *Mapping) missing(row *Row) bool {
	return row == nil || row.Excluded || m.single() && len(row.Values) == 1 && row.Values[0].Null
}

func (m *Mapping) single() bool { return m.spec.Encoding == String || m.spec.Encoding == Raw }

// gone returns the content for a missing row. In a hash, fields that are not the mapping's remain.
func (m *Mapping) gone() content {
	switch {
	case m.spec.NegativeTTLMillis > 0:
		return content{Write: Write{Op: m.op(), Value: m.negative(), TTLMillis: m.spec.NegativeTTLMillis, Replace: m.replaces()}, negative: true}
	case m.spec.Encoding == Hash:
		return content{Write: Write{Op: OpDelFields, Fields: m.nullFields(), Replace: m.replaces()}}
	}
	return content{Write: Write{Op: OpDel, Only: m.Removes()}}
}

// InvalidatesOthersFields reports whether [Mapping.Invalidation] also deletes fields that the mapping's writes leave to other programs.
// Those may exist only in Redis, so a change of the table is no reason to invalidate such a key.
func (m *Mapping) InvalidatesOthersFields() bool {
	return m.spec.Mode == WriteIfPresent && m.spec.Encoding == Hash
}

// Invalidation returns the write that takes a row's value out of one of its keys, whether or not the row exists. In a hash that only
// Quiesce fills, the fields of other programs remain. Where readers fill it, they would take such a rest for a hit.
func (m *Mapping) Invalidation(key string) Write {
	if m.spec.Mode == WriteThrough && m.spec.Encoding == Hash {
		return Write{Key: key, Guard: m.Guard(key), Op: OpDelFields, Fields: m.nullFields(), Replace: m.replaces()}
	}
	return Write{Key: key, Guard: m.Guard(key), Op: OpDel, Only: m.Removes()}
}

// InvalidationWhileWaiting is [Mapping.Invalidation] for a table that does not fit. It spares a hash with fields of other programs.
func (m *Mapping) InvalidationWhileWaiting(key string) Write {
	write := m.Invalidation(key)
	if m.InvalidatesOthersFields() {
		write.Op, write.Fields, write.Replace = OpDelUnshared, m.nullFields(), m.replaces()
	}
	return write
}

// nullFields returns all fields that the mapping may have written to a hash, without values.
func (m *Mapping) nullFields() []Field {
	fields := make([]Field, len(m.byField))
	for i, column := range m.byField {
		fields[i] = Field{Name: m.spec.Columns[column].Field(), Null: true}
	}
	return m.appendFormerFields(fields)
}

// negative returns the value that is written for a missing row.
func (m *Mapping) negative() []byte {
	if m.spec.Encoding == JSON {
		return []byte("null")
	}
	return []byte{}
}

// checkRow refuses a row with another key. Otherwise row 7 could be written under the key of row 8 without anyone
// noticing.
func (m *Mapping) checkRow(tuple []string, row *Row) error {
	if !slices.Equal(tuple, row.Key) {
		return fmt.Errorf("%w: a row was given for another key than its own", ErrUnrenderable)
	}
	if len(row.Values) != len(m.columns) {
		return fmt.Errorf("%w: %d values for %d columns", ErrUnrenderable, len(row.Values), len(m.columns))
	}
	return row.Fault
}

// renderJSON returns one object with the columns in the order of the spec. Numbers keep the server's text, so 12.50
// stays 12.50. NULL is null. JSON columns are embedded unchanged.
func (m *Mapping) renderJSON(b []byte, row *Row) ([]byte, error) {
	size := len("{}")
	for i, cell := range row.Values {
		size += len(m.names[i]) + len(`:"",`) + max(len(cell.Bytes), len("null"))
	}
	b = append(slices.Grow(b, size), '{') // escapes may need more room
	for i, cell := range row.Values {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(b, m.names[i]...), ':')
		if !cell.Null {
			if err := m.checkCell(i, cell); err != nil {
				return nil, err
			}
		}
		b = m.appendCell(b, i, cell)
	}
	b = append(b, '}')
	return b, tooLarge(len(b))
}

// appendCell appends a checked cell.
func (m *Mapping) appendCell(b []byte, i int, cell Cell) []byte {
	if cell.Null {
		return append(b, "null"...)
	}
	if m.spec.Columns[i].Format != "" {
		if m.Quotes(i) {
			return appendString(b, m.text(i, cell))
		}
		return append(b, m.text(i, cell)...)
	}
	switch m.columns[i].Kind {
	case KindInteger, KindDecimal, KindFloat, KindDouble, KindBit:
		if !m.spec.Columns[i].String {
			return append(b, m.text(i, cell)...)
		}
		return appendString(b, m.text(i, cell))
	case KindJSON:
		return append(b, m.text(i, cell)...)
	case KindBinary:
		return append(append(append(b, '"'), m.text(i, cell)...), '"')
	}
	return appendString(b, cell.Bytes)
}

// text returns a checked cell as text: bytes in the mapping's form, JSON as the codec requires.
func (m *Mapping) text(i int, cell Cell) []byte {
	switch {
	case m.spec.Columns[i].Format != "":
		text, _ := m.columns[i].Format(m.spec.Columns[i].Format, cell.Bytes, m.zone)
		return text
	case m.columns[i].Kind == KindBinary && m.spec.Columns[i].Binary == BinaryHex:
		return hex.AppendEncode(nil, cell.Bytes)
	case m.columns[i].Kind == KindBinary:
		return base64.StdEncoding.AppendEncode(nil, cell.Bytes)
	case m.columns[i].Kind == KindJSON && m.compact:
		var b bytes.Buffer
		_ = json.Compact(&b, cell.Bytes) // the text is valid JSON
		return b.Bytes()
	case m.columns[i].Kind == KindFloat && m.spec.Codec == CodecShortFloat:
		return shortFloat(cell.Bytes)
	}
	return cell.Bytes
}

// shortFloat returns the shortest text of a FLOAT. A number that needs more than 32 bits stays as it is: its column was
// made wider.
func shortFloat(text []byte) []byte {
	wide, err := strconv.ParseFloat(string(text), 64)
	if err != nil || float64(float32(wide)) != wide {
		return text
	}
	short, _ := json.Marshal(float32(wide)) // it is finite
	return short
}

// checkCell detects a column whose type has changed since the mapping was compiled, and bytes that a JSON string cannot
// represent.
func (m *Mapping) checkCell(i int, cell Cell) error {
	if format := m.spec.Columns[i].Format; format != "" {
		if _, ok := m.columns[i].Format(format, cell.Bytes, m.zone); !ok {
			return fmt.Errorf("%w: a value of column %q has no form in format %s", ErrUnrenderable, m.columns[i].Name, format)
		}
	}
	switch m.columns[i].Kind {
	case KindInteger, KindDecimal, KindFloat, KindDouble, KindBit:
		if !isNumber(cell.Bytes) {
			return fmt.Errorf("%w: column %q is not a number", ErrUnrenderable, m.columns[i].Name)
		}
	case KindJSON:
		if !json.Valid(cell.Bytes) || !utf8.Valid(cell.Bytes) {
			return fmt.Errorf("%w: column %q is not valid JSON", ErrUnrenderable, m.columns[i].Name)
		}
	case KindBinary:
	default:
		if !utf8.Valid(cell.Bytes) {
			return fmt.Errorf("%w: column %q is not valid UTF-8", ErrUnrenderable, m.columns[i].Name)
		}
	}
	return nil
}

func (m *Mapping) renderHash(fields []Field, row *Row) ([]Field, error) {
	fields = slices.Grow(fields, len(row.Values))[:len(row.Values)]
	total := 0
	for at, i := range m.byField {
		cell := row.Values[i]
		fields[at] = Field{Name: m.spec.Columns[i].Field(), Null: cell.Null}
		if cell.Null {
			continue
		}
		if err := m.checkCell(i, cell); err != nil {
			return nil, err
		}
		fields[at].Value = m.text(i, cell)
		total += len(fields[at].Value)
	}
	return m.appendFormerFields(fields), tooLarge(total)
}

// renderSingle returns the text of the one column, or its bytes in encoding raw.
func (m *Mapping) renderSingle(row *Row) ([]byte, error) {
	cell := row.Values[0]
	if m.spec.Encoding == Raw {
		return cell.Bytes, tooLarge(len(cell.Bytes))
	}
	if err := m.checkCell(0, cell); err != nil {
		return nil, err
	}
	text := m.text(0, cell)
	return text, tooLarge(len(text))
}

func tooLarge(bytes int) error {
	if bytes > ValueBytesMax {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrTooLarge, bytes, ValueBytesMax)
	}
	return nil
}

// ttl returns a value in (TTL − jitter, TTL], so it never exceeds the declared TTL.
func (m *Mapping) ttl(key string, token uint64) int64 {
	span := uint64(m.spec.TTLMillis) * uint64(m.spec.TTLJitter) / 100
	if span == 0 {
		return m.spec.TTLMillis
	}
	h := fnv.New64a()
	h.Write([]byte(key))
	h.Write(binary.BigEndian.AppendUint64(nil, token))
	return m.spec.TTLMillis - int64(h.Sum64()%span)
}
