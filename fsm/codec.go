package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/fxamacker/cbor/v2"
)

// Errors of the log format. A replica that meets one in its log halts, because skipping an entry that the others
// applied would make it differ. If the checksum is right but an entry cannot be read, another version wrote it.
var (
	ErrDamagedEntry = errors.New("fsm: damaged log entry")
	ErrOlderLog     = errors.New("fsm: log of an older version")
	ErrNewerLog     = errors.New("fsm: log of a newer version")
)

// Entry is the content of one Raft log entry: a batch of commands and the cluster time of the leader that proposed
// them.
type Entry struct {
	Now uint64 // cluster time, milliseconds
	Ops []Op
}

// Op is one command of an entry, with its idempotency key and its caller.
type Op struct {
	Command Command
	Key     *Key   // nil if the command may be applied twice
	By      Caller // for a joined request, only set on its first op
}

// logVersion rises when the bytes of an entry change, or when a build applies an entry to another result than the build
// before: replicas of both would come to different states. If you raise it, also raise the versions of the data folder
// (store) and of the connections between nodes (transport), so that another version is refused before it has read or
// written anything.
const logVersion = 7

// An encoded entry is: version, CRC-32C of the rest (big endian), cluster time, number of ops, and each op after its
// length. The first five bytes have the same meaning in every version.
const entryHeaderSize = 1 + 4

// An encoded op has its kind, a bit set of its fields, the fields in this order, and the body. More bits can be added:
// see Level for builds that do not know them.
const (
	fieldFreeKey    = 1 << iota
	fieldCountedKey // the key's id is its client and number, and is not encoded
	fieldJoined
	fieldCaller
	fieldShares // has no bytes
	fieldsEnd
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Core deterministic encoding: each value has exactly one encoding, on which the digest relies. Commands must be valid
// UTF-8. Rows of a snapshot are read as they are, because an older build cut text inside a character and has left such
// rows on disks.
var (
	encMode  = mustEnc()
	decMode  = mustDec(cbor.UTF8RejectInvalid)
	rowsMode = mustDec(cbor.UTF8DecodeInvalid)
)

func mustEnc() cbor.UserBufferEncMode {
	m, err := cbor.CoreDetEncOptions().UserBufferEncMode()
	if err != nil {
		panic(err)
	}
	return m
}

func mustDec(utf8 cbor.UTF8Mode) cbor.DecMode {
	m, err := cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		IndefLength:       cbor.IndefLengthForbidden,
		ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
		MaxNestedLevels:   16,
		MaxArrayElements:  EntryOpsMax * 16,
		UTF8:              utf8,
	}.DecMode()
	if err != nil {
		panic(err)
	}
	return m
}

// encode never fails for the types of this package: they hold no channels, functions or cycles.
func encode(v any) []byte {
	b, err := encMode.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("fsm: encode %T: %v", v, err))
	}
	return b
}

func encodeTo(b *bytes.Buffer, v any) {
	if err := encMode.MarshalToBuffer(v, b); err != nil {
		panic(fmt.Sprintf("fsm: encode %T: %v", v, err))
	}
}

// EncodedOp is an op as it stands in an entry.
type EncodedOp []byte

// Encode prepares an op for JoinEntry. Callers encode concurrently, so that the one goroutine that builds entries only
// copies bytes.
func (op Op) Encode() EncodedOp {
	b := op.appendFields(append(make([]byte, 0, 256), byte(op.Command.kind())))
	if flat, ok := op.Command.(flatCommand); ok {
		return flat.appendFlat(b)
	}
	return append(b, encode(op.Command)...)
}

func (op Op) appendFields(b []byte) []byte {
	fields, k := uint64(0), op.Key
	switch {
	case k == nil:
	case k.Client == "":
		fields = fieldFreeKey
	default:
		fields = fieldCountedKey
	}
	if k != nil && k.Ops > 1 {
		fields |= fieldJoined
	}
	if op.By != (Caller{}) {
		fields |= fieldCaller
	}
	if op.By.Shares {
		fields |= fieldShares
	}
	b = binary.AppendUvarint(b, fields)
	if fields&fieldFreeKey != 0 {
		b = appendText(b, k.ID)
	}
	if fields&fieldCountedKey != 0 {
		b = appendText(b, k.Client)
		b = binary.AppendUvarint(binary.AppendUvarint(b, k.Seq), k.Acked)
	}
	if k != nil {
		b = binary.BigEndian.AppendUint64(b, k.Fingerprint)
	}
	if fields&fieldJoined != 0 {
		b = binary.AppendUvarint(b, k.Ops)
	}
	if fields&fieldCaller != 0 {
		b = binary.AppendUvarint(binary.AppendUvarint(b, op.By.Token), op.By.Rights)
	}
	return b
}

// JoinEntry returns the bytes of a log entry.
func JoinEntry(now uint64, ops []EncodedOp) []byte {
	size := entryHeaderSize + 2*binary.MaxVarintLen64
	for _, op := range ops {
		size += len(op) + binary.MaxVarintLen32
	}
	b := make([]byte, entryHeaderSize, size)
	b = binary.AppendUvarint(binary.AppendUvarint(b, now), uint64(len(ops)))
	for _, op := range ops {
		b = append(binary.AppendUvarint(b, uint64(len(op))), op...)
	}
	b[0] = logVersion
	binary.BigEndian.PutUint32(b[1:], crc32.Checksum(b[entryHeaderSize:], castagnoli))
	return b
}

// EncodeEntry returns the bytes of a log entry.
func EncodeEntry(e Entry) []byte {
	ops := make([]EncodedOp, len(e.Ops))
	for i, op := range e.Ops {
		ops[i] = op.Encode()
	}
	return JoinEntry(e.Now, ops)
}

// DecodeEntry is the inverse of EncodeEntry. Its errors wrap ErrDamagedEntry, ErrOlderLog or ErrNewerLog.
func DecodeEntry(b []byte) (Entry, error) {
	if len(b) < entryHeaderSize {
		return Entry{}, fmt.Errorf("%w: %d bytes", ErrDamagedEntry, len(b))
	}
	version, body := b[0], b[entryHeaderSize:]
	switch {
	case crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(b[1:]):
		return Entry{}, fmt.Errorf("%w: checksum", ErrDamagedEntry)
	case version < logVersion:
		return Entry{}, fmt.Errorf("%w: version %d, this one writes %d", ErrOlderLog, version, logVersion)
	case version > logVersion:
		return Entry{}, fmt.Errorf("%w: version %d, this one writes %d", ErrNewerLog, version, logVersion)
	}
	e, err := decodeBody(wire{b: body})
	if err != nil {
		return Entry{}, fmt.Errorf("%w: %w", ErrNewerLog, err)
	}
	return e, nil
}

func decodeBody(w wire) (Entry, error) {
	now, n := w.number(), w.count()
	if n > EntryOpsMax {
		return Entry{}, fmt.Errorf("%d ops", n)
	}
	e := Entry{Now: now, Ops: make([]Op, n)}
	for i := range e.Ops {
		var err error
		if e.Ops[i], err = decodeOp(w.bytes()); err != nil {
			return Entry{}, err
		}
	}
	if !w.whole() {
		return Entry{}, errNotWhole
	}
	return e, checkJoined(e.Ops)
}

// checkJoined returns an error if a joined request is incomplete, or one of its later ops has a key.
func checkJoined(ops []Op) error {
	for i := 0; i < len(ops); {
		end := i + ops[i].Joined()
		if end <= i || end > len(ops) || slices.ContainsFunc(ops[i+1:end], func(op Op) bool { return op.Key != nil }) {
			return fmt.Errorf("a joined request of %d ops", ops[i].Key.Ops)
		}
		i = end
	}
	return nil
}

func decodeOp(b []byte) (op Op, err error) {
	w := wire{b: b}
	kind, fields := Kind(w.byte()), w.number()
	if fields >= fieldsEnd {
		return op, fmt.Errorf("unknown fields %b", fields)
	}
	op.Key = w.key(fields)
	if fields&fieldCaller != 0 {
		op.By = Caller{Token: w.number(), Rights: w.number(), Shares: fields&fieldShares != 0}
	}
	if w.bad {
		return op, errNotWhole
	}
	op.Command, err = decodeCommand(kind, w.b)
	return op, err
}

func (w *wire) key(fields uint64) *Key {
	var k Key
	switch fields & (fieldFreeKey | fieldCountedKey) {
	case 0:
		return nil
	case fieldFreeKey:
		k.ID = w.text()
	case fieldCountedKey:
		k.Client = w.text()
		k.Seq, k.Acked = w.number(), w.number()
	default:
		w.fail()
	}
	if len(w.b) < 8 {
		w.fail()
		return nil
	}
	k.Fingerprint = binary.BigEndian.Uint64(w.b)
	w.b = w.b[8:]
	if fields&fieldJoined != 0 {
		k.Ops = w.number()
	}
	return &k
}

func decodeCommand(kind Kind, body []byte) (Command, error) {
	info := kinds[kind]
	if info.decode == nil {
		return nil, fmt.Errorf("unknown kind %d", kind)
	}
	c, err := info.decode(body)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", info.name, err)
	}
	return c, nil
}

func decodeAs[C Command](b []byte) (Command, error) {
	var c C
	if err := decMode.Unmarshal(b, &c); err != nil {
		return nil, err
	}
	return c, nil
}

// flatCommand is a frequent command, which is encoded without CBOR. TestCodec_FlatCommandsCarryEveryField fails if a
// new field is missing in its encoding.
type flatCommand interface {
	Command
	appendFlat(b []byte) []byte
}

var errNotWhole = errors.New("not whole")

func (c AcquireLock) appendFlat(b []byte) []byte {
	b = binary.AppendUvarint(appendText(b, c.Session), uint64(len(c.Wants)))
	for _, l := range c.Wants {
		b = append(appendText(b, l.Name), byte(l.Mode))
		b = binary.AppendUvarint(binary.AppendUvarint(b, l.Permits), l.Limit)
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, c.WaitMs), c.ClaimMs)
	b = appendText(b, c.Owner)
	reentrant := byte(0)
	if c.Reentrant {
		reentrant = 1
	}
	b = appendText(binary.AppendUvarint(append(b, reentrant), c.DelayMs), c.Value)
	if c.HoldMs != 0 || c.Confirm {
		b = binary.AppendUvarint(b, c.HoldMs)
	}
	if c.Confirm {
		b = append(b, 1)
	}
	return b
}

func decodeAcquireLock(b []byte) (Command, error) {
	w := wire{b: b}
	c := AcquireLock{Session: w.text()}
	if n := w.count(); n > 0 {
		c.Wants = make([]LockWant, n)
	}
	for i := range c.Wants {
		c.Wants[i] = LockWant{Name: w.text(), Mode: LockMode(w.byte()), Permits: w.number(), Limit: w.number()}
	}
	c.WaitMs, c.ClaimMs, c.Owner, c.Reentrant, c.DelayMs, c.Value = w.number(), w.number(), w.text(), w.bool(), w.number(), w.text()
	if len(w.b) > 0 {
		c.HoldMs, c.Confirm = w.number(), w.lastFlag()
		if c.HoldMs == 0 && !c.Confirm { // which is never encoded
			return nil, errNotWhole
		}
	}
	if !w.whole() {
		return nil, errNotWhole
	}
	return c, nil
}

func (c ReleaseLock) appendFlat(b []byte) []byte {
	b = binary.AppendUvarint(appendText(b, c.Session), uint64(len(c.Locks)))
	for _, l := range c.Locks {
		b = binary.AppendUvarint(appendText(b, l.Name), l.Token)
	}
	if c.Unused {
		b = append(b, 1)
	}
	return b
}

func decodeReleaseLock(b []byte) (Command, error) {
	w := wire{b: b}
	c := ReleaseLock{Session: w.text()}
	if n := w.count(); n > 0 {
		c.Locks = make([]HeldLock, n)
	}
	for i := range c.Locks {
		c.Locks[i] = HeldLock{Name: w.text(), Token: w.number()}
	}
	c.Unused = w.lastFlag()
	if !w.whole() {
		return nil, errNotWhole
	}
	return c, nil
}

// The flat encoding: numbers are varints, texts follow their length, lists follow their count. Rare fields are CBOR.

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// wire reads the flat encoding. After damaged input it returns zeros, and whole returns false.
type wire struct {
	b   []byte
	bad bool
}

// whole reports whether everything was read, without an error.
func (w *wire) whole() bool { return !w.bad && len(w.b) == 0 }

// lastFlag reads a flag at the end, which is left out while it is false.
func (w *wire) lastFlag() bool {
	if len(w.b) != 1 || w.b[0] != 1 {
		return false
	}
	w.b = nil
	return true
}

func (w *wire) fail() {
	w.b, w.bad = nil, true
}

func (w *wire) number() uint64 {
	n, size := binary.Uvarint(w.b)
	if size <= 0 {
		w.fail()
		return 0
	}
	w.b = w.b[size:]
	return n
}

func (w *wire) byte() byte {
	if len(w.b) == 0 {
		w.fail()
		return 0
	}
	c := w.b[0]
	w.b = w.b[1:]
	return c
}

func (w *wire) bool() bool {
	c := w.byte()
	if c > 1 {
		w.fail()
	}
	return c == 1
}

// bytes returns a slice of the input, not a copy.
func (w *wire) bytes() []byte {
	n := w.number()
	if n > uint64(len(w.b)) {
		w.fail()
		return nil
	}
	out := w.b[:n]
	w.b = w.b[n:]
	return out
}

func (w *wire) text() string { return string(w.bytes()) }

// count reads the length of a list. Each element takes at least one byte, which bounds how much memory a damaged count
// can allocate.
func (w *wire) count() int {
	n := w.number()
	if n > uint64(len(w.b)) {
		w.fail()
		return 0
	}
	return int(n)
}
