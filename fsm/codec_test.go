package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"testing"
)

// fillFields sets every field in v to a different value.
func fillFields(v reflect.Value, n *uint64) {
	*n++
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			fillFields(v.Field(i), n)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fillFields(v.Index(0), n)
		fillFields(v.Index(1), n)
	case reflect.String:
		v.SetString(fmt.Sprint("text ", *n))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int:
		v.SetInt(int64(*n))
	default:
		v.SetUint(*n)
	}
}

func TestCodec_FlatCommandsCarryEveryField(t *testing.T) {
	t.Parallel()
	var acquire AcquireLock
	var release ReleaseLock
	var n uint64
	fillFields(reflect.ValueOf(&acquire).Elem(), &n)
	fillFields(reflect.ValueOf(&release).Elem(), &n)
	free := &Key{ID: "i", Fingerprint: 1, Ops: 3}
	counted := &Key{Client: "c", Seq: 1 << 60, Acked: 1 << 50, Fingerprint: 1 << 63}
	by := Caller{Token: 1 << 60, Rights: 1 << 40}
	want := Entry{Now: 1 << 40, Ops: []Op{{acquire, free, by}, {AcquireLock{}, nil, by}, {ReleaseLock{}, nil, Caller{}},
		{release, counted, by}, {Tick{}, counted, Caller{}}}}
	got, err := DecodeEntry(EncodeEntry(want))
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("%v\nread    %+v\nwritten %+v", err, got, want)
	}
}

func TestCodec_RefusesHalvesAndLeftovers(t *testing.T) {
	t.Parallel()
	key, by := &Key{Client: "c", Seq: 300}, Caller{Token: 300, Rights: 300}
	for _, op := range []Op{
		{AcquireLock{Session: "a", Wants: want("x", "y")}, key, by}, {ReleaseLock{Session: "a", Locks: []HeldLock{{"x", 300}}}, key, by},
		{OpenSession{ID: "a"}, key, by},
	} {
		whole := op.Encode()
		for cut := range whole {
			if _, err := DecodeEntry(JoinEntry(1, []EncodedOp{whole[:cut]})); !errors.Is(err, ErrNewerLog) {
				t.Errorf("%T cut after %d of %d bytes: %v", op.Command, cut, len(whole), err)
			}
		}
		if _, err := DecodeEntry(JoinEntry(1, []EncodedOp{append(whole, 0)})); !errors.Is(err, ErrNewerLog) {
			t.Errorf("%T with a byte too many: %v", op.Command, err)
		}
	}
	many := make([]EncodedOp, EntryOpsMax+1)
	for i := range many {
		many[i] = Op{Command: Tick{}}.Encode()
	}
	if _, err := DecodeEntry(JoinEntry(1, many[1:])); err != nil {
		t.Errorf("as many ops as may be: %v", err)
	}
	if _, err := DecodeEntry(JoinEntry(1, many)); !errors.Is(err, ErrNewerLog) {
		t.Errorf("one op too many: %v", err)
	}
}

// A node that cannot read an entry must end, and report why: a newer or an older version has written the entry, or it
// is damaged.
func TestCodec_SaysWhichVersionHasWrittenAnEntry(t *testing.T) {
	t.Parallel()
	tick := Op{Command: Tick{}}.Encode()
	versioned := func(version byte) []byte {
		b := JoinEntry(1, []EncodedOp{tick})
		b[0] = version
		return b
	}
	damaged := versioned(logVersion)
	damaged[len(damaged)-1]++
	added, _ := encMode.Marshal(map[int]any{99: 1})
	for what, c := range map[string]struct {
		entry []byte
		want  error
	}{
		"an older entry":         {versioned(logVersion - 1), ErrOlderLog},
		"a newer entry":          {versioned(logVersion + 1), ErrNewerLog},
		"another kind":           {JoinEntry(1, []EncodedOp{{0xff, 0, 0xa0}}), ErrNewerLog},
		"another field of an op": {JoinEntry(1, []EncodedOp{binary.AppendUvarint([]byte{byte(kindTick)}, fieldsEnd)}), ErrNewerLog},
		"another field":          {JoinEntry(1, []EncodedOp{append([]byte{byte(kindTick), 0}, added...)}), ErrNewerLog},
		"half a joined request":  {JoinEntry(1, []EncodedOp{Op{Command: Tick{}, Key: &Key{Ops: 3}}.Encode(), tick}), ErrNewerLog},
		"an endless request":     {JoinEntry(1, []EncodedOp{Op{Command: Tick{}, Key: &Key{Ops: 1 << 63}}.Encode(), tick}), ErrNewerLog},
		"a request in another":   {JoinEntry(1, []EncodedOp{Op{Command: Tick{}, Key: &Key{Ops: 2}}.Encode(), Op{Command: Tick{}, Key: &Key{}}.Encode()}), ErrNewerLog},
		"a damaged entry":        {damaged, ErrDamagedEntry},
	} {
		if _, err := DecodeEntry(c.entry); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", what, err, c.want)
		}
	}
}

// Most ops have no token, and need no bytes for it.
func TestCodec_AnAbsentTokenCostsNoByte(t *testing.T) {
	t.Parallel()
	if n := len(Op{Command: Tick{}}.Encode()); n != 3 {
		t.Errorf("a tick has %d bytes, and needs a kind, its fields and an empty body", n)
	}
}
