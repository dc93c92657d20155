package codec

import (
	"database/sql"
	"encoding/json"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

type base struct {
	ID      uint64
	Created time.Time
}

type date time.Time

// model has what other encodings lose.
type model struct {
	base
	ID       int8   // it hides the embedded one
	Password string `json:"-"`
	Zero     *int   `json:",omitempty"`
	Twice    **bool
	Ratio    float32
	Bytes    []byte
	Raw      json.RawMessage
	Sum      [4]byte
	Note     sql.NullString
	Deleted  sql.Null[time.Time]
	Day      date
	Maybe    struct {
		time.Time // its methods are promoted
		Valid     bool
	}
	Big      *big.Int
	Address  netip.Addr
	Grid     [][][1][]int16
	Nothings []struct{}
	Labels   map[string][]float64
	Seen     map[int]netip.Addr
	Parent   *model
	Children []model
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

var zones = []*time.Location{time.UTC, must(time.LoadLocation("America/St_Johns")), time.FixedZone("", 3600), time.FixedZone("CST", 8*3600+43),
	time.FixedZone("Asia/Tokyo", 1)}

func fill(r *rand.Rand, v reflect.Value, depth int) {
	if depth > 0 && r.IntN(4) == 0 || depth > 6 {
		return
	}
	switch t := v.Type(); {
	case t.ConvertibleTo(timeType):
		v.Set(reflect.ValueOf(time.Unix(r.Int64N(3e11)-6e10, r.Int64N(1e9)).In(zones[r.IntN(len(zones))])).Convert(t))
	case t == reflect.TypeFor[big.Int]():
		v.Addr().Interface().(*big.Int).Lsh(big.NewInt(-1-r.Int64N(9)), r.UintN(200))
	case t == reflect.TypeFor[netip.Addr]():
		v.Set(reflect.ValueOf(netip.AddrFrom4([4]byte{192, 0, 2, byte(r.Int())})))
	case v.CanInt():
		v.SetInt(int64(r.Uint64()) >> r.IntN(64))
	case v.CanUint():
		v.SetUint(r.Uint64() >> r.IntN(64))
	case v.CanFloat():
		v.SetFloat(r.NormFloat64())
	case t.Kind() == reflect.Bool:
		v.SetBool(true)
	case t.Kind() == reflect.String:
		v.SetString("\x00aä中😀\xff"[r.IntN(12):])
	case t.Kind() == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		fill(r, v.Elem(), depth+1)
	case t.Kind() == reflect.Struct:
		for i := range v.NumField() {
			fill(r, v.Field(i), depth+1)
		}
	case t.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(t))
		for range r.IntN(4) {
			key, value := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
			fill(r, key, depth+1)
			fill(r, value, depth+1)
			v.SetMapIndex(key, value)
		}
	default:
		if t.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(t, r.IntN(3), 3))
		}
		for i := range v.Len() {
			fill(r, v.Index(i), depth+1)
		}
	}
}

func TestDecode_ReturnsWhatWasEncodedAndSurvivesDamage(t *testing.T) {
	c := must(New[model](""))
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		var want model
		fill(r, reflect.ValueOf(&want).Elem(), 0)
		encoded := must(c.Append(nil, &want))
		got, err := c.Decode(encoded)
		if string(must(c.Append(nil, &got))) != string(encoded) {
			t.Fatalf("seed %d: equal values have other bytes: %v", seed, err)
		}
		if _, err := c.Decode(encoded[:r.IntN(len(encoded))]); err == nil {
			t.Fatalf("seed %d: a part of the bytes is accepted", seed)
		}
		encoded[r.IntN(len(encoded))] = byte(r.Int())
		_, _ = c.Decode(encoded) // it must not panic
		clear(encoded)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: %v\n got %+v\nwant %+v", seed, err, got, want)
		}
	}
}

// viaJSON has the methods that go-redis asks for, in their usual form, which loses the password.
type viaJSON struct {
	Name     string
	Password string `json:"-"`
	dirty    bool
}

func (v viaJSON) MarshalBinary() ([]byte, error) { return json.Marshal(v) }

func (v *viaJSON) UnmarshalBinary(b []byte) error {
	v.dirty = false
	return json.Unmarshal(b, v)
}

func refusal[V any]() error {
	_, err := New[V]("")
	return err
}

func TestNew_RefusesWhatWouldNotComeBackAndNamesTheField(t *testing.T) {
	type secretive struct {
		time.Time
		valid bool
	}
	_ = secretive{}.valid
	for field, err := range map[string]error{
		".Extra":      refusal[struct{ Extra map[string]error }](),
		".dirty":      refusal[viaJSON](),
		".Hook":       refusal[[]*struct{ Hook func() }](),
		".secret":     refusal[struct{ secret string }](),
		".When.valid": refusal[struct{ When secretive }](),
		".base":       refusal[struct{ *base }](),
		".date":       refusal[struct{ date }](),
	} {
		if err == nil || !strings.Contains(err.Error(), field+" would not") {
			t.Errorf("got %v, want an error that names the field %s", err, field)
		}
	}
}

func TestAppend_RefusesAValueThatContainsItself(t *testing.T) {
	m := &model{Children: make([]model, 2)}
	m.Parent, m.Children[0].Parent, m.Children[1].Parent = m, m, m
	if _, err := must(New[model]("")).Append(nil, m); err != errDepth {
		t.Errorf("got %v, want %v", err, errDepth)
	}
}

func fingerprint[V any](version string) uint64 { return must(New[V](version)).Fingerprint }

func TestFingerprint_DiffersWithEachChangeOfAType(t *testing.T) {
	seen := map[uint64]int{}
	for i, f := range []uint64{
		fingerprint[struct{ A, B int }](""),
		fingerprint[struct{ A, B int }]("2"),
		fingerprint[struct{ B, A int }](""),
		fingerprint[struct{ A, B, C int }](""),
		fingerprint[struct{ A, B int8 }](""),
		fingerprint[struct{ A, B *int }](""),
		fingerprint[struct{ A, B []struct{ C int } }](""),
		fingerprint[struct{ A, B []struct{ D int } }](""),
		fingerprint[struct {
			A, B int `gorm:"column:c"`
		}](""),
	} {
		if other, equal := seen[f]; equal {
			t.Errorf("the types %d and %d have the same fingerprint", other, i)
		}
		seen[f] = i
	}
}
