package fsm

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
)

// Digest identifies a state: equal states have equal digests. It is a sum of row hashes modulo 2^64 in each half. So
// each change updates it without reading the other rows, and every replica can return it at every index. It detects
// bugs and damaged memory or files, but not forged rows.
type Digest struct {
	_  struct{} `cbor:",toarray"`
	Hi uint64
	Lo uint64
}

func (d Digest) add(o Digest) Digest { return Digest{Hi: d.Hi + o.Hi, Lo: d.Lo + o.Lo} }
func (d Digest) sub(o Digest) Digest { return Digest{Hi: d.Hi - o.Hi, Lo: d.Lo - o.Lo} }

// String returns 32 hexadecimal digits.
func (d Digest) String() string { return fmt.Sprintf("%016x%016x", d.Hi, d.Lo) }

func digestOf(parts ...[]byte) Digest {
	var b bytes.Buffer
	for _, p := range parts {
		start := beginPart(&b)
		b.Write(p)
		endPart(&b, start)
	}
	return sumOf(b.Bytes())
}

// beginPart reserves room for the length of the next part, which endPart fills in. With lengths, different parts never
// run together to the same bytes.
func beginPart(b *bytes.Buffer) (start int) {
	b.Write([]byte{0, 0, 0, 0})
	return b.Len()
}

func endPart(b *bytes.Buffer, start int) {
	binary.BigEndian.PutUint32(b.Bytes()[start-4:], uint32(b.Len()-start))
}

func sumOf(b []byte) Digest {
	sum := sha256.Sum256(b)
	return Digest{Hi: binary.BigEndian.Uint64(sum[:]), Lo: binary.BigEndian.Uint64(sum[8:])}
}

// Most rows of a busy state, such as released locks and acknowledged results, are deleted before a digest is requested.
// So a row is hashed only when pendingMax newer rows are waiting to be hashed. A request for the digest hashes the
// waiting rows, too, but does not store their hashes. The digest does not depend on when a row is hashed.
//
// The size of a waiting row is unknown, so tables with large rows keep few of them waiting.
const (
	pendingMax      = 4_096 // rows of a table; hashing them takes about 5 ms
	pendingLargeMax = 16
)

// stage is the progress of hashing a row for the table's digest.
type stage uint8

const (
	stagePending stage = iota
	stageHashed
	stageGone // deleted before it was hashed
)

// backlog holds a table's rows that wait to be hashed, oldest first, and those that were deleted meanwhile.
type backlog struct {
	rows []record
	head int
}

// await adds a stored row to the backlog.
func (t *collection[K]) await(r record) {
	t.pending.rows = append(t.pending.rows, r)
	t.hashOldest(t.lazy)
}

// drop removes the hash of a row that was deleted or replaced.
func (t *collection[K]) drop(r record) {
	n := r.noted()
	t.tally.add(n.token, -1, -int(n.size))
	if n.stage == stageHashed {
		t.hashed = t.hashed.sub(n.digest)
		*t.bytes -= int(n.size)
		return // its value stays: a clone may use it
	}
	n.stage = stageGone
	r.forget()
}

// hashOldest hashes the oldest waiting rows until at most keep are left.
func (t *collection[K]) hashOldest(keep int) {
	p := &t.pending
	for len(p.rows)-p.head > keep {
		r := p.rows[p.head]
		p.rows[p.head] = nil
		p.head++
		if n := r.noted(); n.stage == stagePending {
			n.digest, n.stage = t.rowDigest(&t.buffer, r), stageHashed
			n.size = uint32(t.buffer.Len())
			t.hashed = t.hashed.add(n.digest)
			*t.bytes += int(n.size)
			t.tally.add(n.token, 0, int(n.size))
		}
	}
	if p.head >= pendingMax || p.head == len(p.rows) {
		p.rows = slices.Delete(p.rows, 0, p.head)
		p.head = 0
	}
}

// sum returns the digest of all rows. It changes nothing, so that readers may call it concurrently.
func (t *collection[K]) sum() Digest {
	d := t.hashed
	var b bytes.Buffer
	for _, r := range t.pending.rows[t.pending.head:] {
		if r.noted().stage == stagePending {
			d = d.add(t.rowDigest(&b, r))
		}
	}
	return d
}

// rowDigest returns digestOf the table's name, the key and the value, without copying them.
func (t *collection[K]) rowDigest(b *bytes.Buffer, r record) Digest {
	b.Reset()
	start := beginPart(b)
	b.WriteString(t.name)
	endPart(b, start)
	encodeRowTo(b, r)
	return sumOf(b.Bytes())
}

// encodeRowTo appends key and value, each after its length.
func encodeRowTo(b *bytes.Buffer, r record) {
	key, value := r.fields()
	start := beginPart(b)
	encodeKeyTo(b, key)
	endPart(b, start)
	start = beginPart(b)
	encodeValueTo(b, value)
	endPart(b, start)
}

// Some tables add and delete hundreds of thousands of rows per second, and each row is encoded for its digest. These
// functions produce the same bytes as [encode], without reflection.

// deterministic is a value that appends its own deterministic CBOR.
type deterministic interface {
	appendCBOR(b []byte) []byte
}

// Major types of CBOR.
const (
	cborUint = 0 << 5
	cborText = 3 << 5
	cborMap  = 5 << 5
	cborTrue = 0xf5
)

// appendHead appends a major type with its argument in the shortest form.
func appendHead(b []byte, major byte, n uint64) []byte {
	switch {
	case n < 24:
		return append(b, major|byte(n))
	case n < 1<<8:
		return append(b, major|24, byte(n))
	case n < 1<<16:
		return binary.BigEndian.AppendUint16(append(b, major|25), uint16(n))
	case n < 1<<32:
		return binary.BigEndian.AppendUint32(append(b, major|26), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(b, major|27), n)
}

func appendCBORText(b []byte, s string) []byte {
	return append(appendHead(b, cborText, uint64(len(s))), s...)
}

func appendCBORUint(b []byte, n uint64) []byte { return appendHead(b, cborUint, n) }

// encodeKeyTo appends the result of encode to a buffer. key is the address of the key.
func encodeKeyTo(b *bytes.Buffer, key any) {
	switch k := key.(type) {
	case *string:
		b.Write(appendCBORText(b.AvailableBuffer(), *k))
	case *uint64:
		b.Write(appendCBORUint(b.AvailableBuffer(), *k))
	}
}

func encodeValueTo(b *bytes.Buffer, value any) {
	if v, ok := value.(deterministic); ok {
		b.Write(v.appendCBOR(b.AvailableBuffer()))
		return
	}
	encodeTo(b, value)
}

func (e *Event) appendCBOR(b []byte) []byte {
	start := len(b)
	fields := byte(5)
	b = append(b, 0)
	b = appendCBORText(append(b, 1), e.Mapping)
	b = appendCBORText(append(b, 2), e.PK)
	b = appendCBORUint(append(b, 3), e.Token)
	b = appendCBORUint(append(b, 4), e.EnqueuedAt)
	number := func(key byte, n uint64) {
		if n != 0 {
			b = appendCBORUint(append(b, key), n)
			fields++
		}
	}
	text := func(key byte, s string) {
		if s != "" {
			b = appendCBORText(append(b, key), s)
			fields++
		}
	}
	number(5, uint64(e.Attempts))
	number(6, e.NextAt)
	text(7, e.Failure)
	text(8, e.Detail)
	number(9, e.Reconciliation)
	b = appendCBORUint(append(b, 10), e.Index)
	if e.Drop {
		b = append(b, 11, cborTrue)
		fields++
	}
	number(12, e.By)
	b[start] = cborMap | fields
	return b
}
