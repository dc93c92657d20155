package fsm

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/fxamacker/cbor/v2"
)

// ErrDamagedSnapshot means that bytes of a snapshot are missing or were changed.
var ErrDamagedSnapshot = errors.New("fsm: damaged snapshot")

// ErrNewerSnapshot means that a newer version wrote the snapshot: it has tables or fields that this version does not
// know.
var ErrNewerSnapshot = errors.New("fsm: snapshot of a newer version")

// A snapshot is: magic with format version, header, one section per table (see collection.write) in the order of the
// header, and the digest of the whole state.
var snapshotMagic = [8]byte{'Q', 'S', 'N', 'A', 'P', 0, 0, 1}

type snapshotHeader struct {
	Counters counters `cbor:"1,keyasint"`
	Sections []string `cbor:"2,keyasint"`
}

// WriteSnapshot writes the snapshot of a Clone. It may run concurrently with Apply on the original State.
func (s *State) WriteSnapshot(w io.Writer) error {
	out := bufio.NewWriterSize(w, 1<<20)
	h := snapshotHeader{Counters: s.counters}
	sections := s.sections()
	for _, sec := range sections {
		h.Sections = append(h.Sections, sec.title())
	}
	if _, err := out.Write(snapshotMagic[:]); err != nil {
		return err
	}
	if err := writeBytes(out, encode(h)); err != nil {
		return err
	}
	for _, sec := range sections {
		if err := sec.write(out); err != nil {
			return fmt.Errorf("section %s: %w", sec.title(), err)
		}
	}
	if err := writeBytes(out, encode(s.Digest())); err != nil {
		return err
	}
	return out.Flush()
}

// sections returns the tables that a snapshot has.
func (s *State) sections() []section {
	return slices.DeleteFunc(slices.Clone(s.tables), section.omitted)
}

// ReadSnapshot builds a state from a snapshot. It returns an error, which wraps ErrDamagedSnapshot or ErrNewerSnapshot,
// unless every checksum and the digest of the rows are right.
func ReadSnapshot(r io.Reader) (*State, error) {
	s := New()
	if err := s.scanSnapshot(r, readSection); err != nil {
		return nil, err
	}
	s.reindex()
	return s, nil
}

func readSection(sec section, in *bufio.Reader) (Digest, error) {
	err := sec.read(in)
	return sec.sum(), err
}

// CheckSnapshot returns an error if ReadSnapshot could not read the snapshot. It needs the memory of one row.
func CheckSnapshot(r io.Reader) error {
	return New().scanSnapshot(r, func(sec section, in *bufio.Reader) (Digest, error) { return sec.skim(in) })
}

// scanSnapshot sets the counters, calls read for each section, and compares the digest. Errors wrap ErrDamagedSnapshot
// or ErrNewerSnapshot.
func (s *State) scanSnapshot(r io.Reader, read func(section, *bufio.Reader) (Digest, error)) error {
	err := s.scanSections(bufio.NewReaderSize(r, 1<<20), read)
	if err != nil && !errors.Is(err, ErrNewerSnapshot) {
		return fmt.Errorf("%w: %w", ErrDamagedSnapshot, err)
	}
	return err
}

func (s *State) scanSections(in *bufio.Reader, read func(section, *bufio.Reader) (Digest, error)) error {
	var magic [8]byte
	if err := binary.Read(in, binary.BigEndian, &magic); err != nil {
		return err
	}
	if magic != snapshotMagic {
		return fmt.Errorf("bad magic %x", magic)
	}
	var h snapshotHeader
	if err := readValue(in, &h); err != nil {
		return err
	}
	unread := map[string]section{}
	for _, sec := range s.tables {
		unread[sec.title()] = sec
	}
	if len(h.Sections) > len(unread) {
		return fmt.Errorf("%w: %d sections, this version knows %d", ErrNewerSnapshot, len(h.Sections), len(unread))
	}
	s.counters = h.Counters
	got := s.counters.digest()
	for _, title := range h.Sections {
		sec, known := unread[title]
		if !known {
			return fmt.Errorf("section %q is unknown, or comes twice", title)
		}
		delete(unread, title) // tables that are left at the end were added since, and stay empty
		sum, err := read(sec, in)
		if err != nil {
			return err
		}
		got = got.add(sum)
	}
	var want Digest
	if err := readValue(in, &want); err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("digest %s, want %s", got, want)
	}
	return nil
}

// reindex rebuilds what is derived from the tables.
func (s *State) reindex() {
	s.kernel.reindex()
	s.locks.reindex()
	s.services.reindex()
	s.cachesync.reindex()
	for _, t := range s.tables {
		t.recount()
	}
}

// section is a table of any type, as part of a snapshot.
type section interface {
	title() string
	len() int
	omitted() bool
	take(from section)
	recount()
	sum() Digest
	write(w io.Writer) error
	read(r *bufio.Reader) error
	skim(r *bufio.Reader) (Digest, error)
}

func (t *collection[K]) title() string { return t.name }

func (t *collection[K]) omitted() bool { return t.omitEmpty && t.len() == 0 }

// A section is: number of rows (8 bytes), for each row the lengths and bytes of key and value, then the CRC-32C of
// everything before it.
func (t *collection[K]) write(w io.Writer) error {
	sum := crc32.New(castagnoli)
	out := io.MultiWriter(w, sum)
	if err := binary.Write(out, binary.BigEndian, uint64(t.tree.Len())); err != nil {
		return err
	}
	var err error
	var b bytes.Buffer
	t.tree.Scan(func(_ K, r record) bool {
		b.Reset()
		encodeRowTo(&b, r)
		_, err = out.Write(b.Bytes())
		return err == nil
	})
	if err != nil {
		return err
	}
	return binary.Write(w, binary.BigEndian, sum.Sum32())
}

// rowBytesMax bounds how much memory a damaged length can allocate.
const rowBytesMax = 4 << 20

// read fills an empty table from a section that write has written.
func (t *collection[K]) read(in *bufio.Reader) error {
	return t.scan(in, func(r record) error {
		n, key := r.noted(), keyOf[K](r)
		t.hashed = t.hashed.add(n.digest)
		*t.bytes += int(n.size)
		if _, twice := t.tree.Load(key, r); twice {
			return fmt.Errorf("section %s: key %s twice", t.name, keyText(key))
		}
		return nil
	})
}

func keyOf[K ordered](r record) K {
	key, _ := r.fields()
	return *key.(*K)
}

// skim reads a section like read, but returns only the digest of its rows.
func (t *collection[K]) skim(in *bufio.Reader) (sum Digest, err error) {
	err = t.scan(in, func(r record) error {
		sum = sum.add(r.noted().digest)
		return nil
	})
	return sum, err
}

// scan calls visit for each row of a section. The digest of a row is that of the bytes read, because each value has
// exactly one encoding: see rowDigest.
func (t *collection[K]) scan(in *bufio.Reader, visit func(record) error) error {
	sum := crc32.New(castagnoli)
	var n uint64
	if err := binary.Read(io.TeeReader(in, sum), binary.BigEndian, &n); err != nil {
		return err
	}
	b := make([]byte, 0, 1<<10) // name, key and value, each after its length
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(t.name))), t.name...)
	name := len(b)
	var newer error // returned only if the checksum is right
	for range n {
		r := t.fresh()
		key, value := r.fields()
		var err error
		for _, into := range []any{key, value} {
			start := len(b) + 4
			if b, err = readPart(in, b); err != nil {
				return fmt.Errorf("section %s: %w", t.name, err)
			}
			err := rowsMode.Unmarshal(b[start:], into)
			if unknown := (*cbor.UnknownFieldError)(nil); errors.As(err, &unknown) {
				newer, err = fmt.Errorf("%w: section %s: %w", ErrNewerSnapshot, t.name, err), nil
			}
			if err != nil {
				return fmt.Errorf("section %s: %w", t.name, err)
			}
		}
		sum.Write(b[name:])
		*r.noted() = note{digest: sumOf(b), size: uint32(len(b)), stage: stageHashed}
		if err := visit(r); err != nil {
			return err
		}
		b = b[:name]
	}
	var want uint32
	if err := binary.Read(in, binary.BigEndian, &want); err != nil {
		return err
	}
	if got := sum.Sum32(); got != want {
		return fmt.Errorf("section %s: checksum %08x, want %08x", t.name, got, want)
	}
	return newer
}

// readPart reads a length and that many bytes, and appends both to b.
func readPart(in *bufio.Reader, b []byte) ([]byte, error) {
	length, err := in.Peek(4)
	if err != nil {
		return b, err
	}
	size := binary.BigEndian.Uint32(length)
	if size > rowBytesMax {
		return b, fmt.Errorf("row of %d bytes", size)
	}
	start := len(b)
	b = slices.Grow(b, int(4+size))[:start+int(4+size)]
	_, err = io.ReadFull(in, b[start:])
	return b, err
}

func writeBytes(w io.Writer, b []byte) error {
	var n [4]byte
	binary.BigEndian.PutUint32(n[:], uint32(len(b)))
	if _, err := w.Write(n[:]); err != nil {
		return err
	}
	_, err := w.Write(b)
	return err
}

func readValue(in *bufio.Reader, v any) error {
	b, err := readPart(in, nil)
	if err != nil {
		return err
	}
	return rowsMode.Unmarshal(b[4:], v)
}
