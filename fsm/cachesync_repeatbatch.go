package fsm

import (
	"fmt"
	"slices"
)

// The reader of a binary log removes the keys of an adopted cache without events. Those rows still need their repeats, and a [Repeat]
// for each would cost every node nearly as much as the event that was saved. So the reader logs them in packs, together with its
// position. The nodes store a pack as it is, and only the leader unpacks it. Only the last step is logged, so a new leader takes
// the earlier steps again. In a bulk change, the rows of delivered events go into such packs too, so that one limit applies to both.

const (
	// The batches may take repeatBytesPerSlot for each slot of the outbox, which is 32 MB. Beyond that, each row gets a Repeat, of
	// which a row has only one however often it changes.
	repeatBytesPerSlot = 32
	batchOverheadBytes = 256
)

// RepeatBatch has rows whose keys were removed, and have to be removed again.
type RepeatBatch struct {
	Pack  RowPack `cbor:"1,keyasint"`
	At    uint64  `cbor:"2,keyasint"` // cluster time, after the first removals
	Token uint64  `cbor:"3,keyasint"`

	// KeyParts translates the keys of the pack, if its mapping has got other key columns since. See [Backlog].
	KeyParts []int `cbor:"4,keyasint,omitempty" json:",omitempty"`
}

// id identifies a batch. The ids of a mapping's batches are in the order of their times.
func (b RepeatBatch) id() string {
	return eventKey(b.Pack.Mapping, fmt.Sprintf("%016x%016x", b.At, b.Token))
}

// Rows returns the rows under the names that the present revision of their mapping gives them.
func (b RepeatBatch) Rows() []RowRef {
	rows := b.Pack.unpack()
	if len(b.KeyParts) == 0 {
		return rows
	}
	for i, row := range rows {
		rows[i] = Backlog{KeyParts: b.KeyParts}.translate(row)
	}
	return rows
}

// EndRepeatBatches logs that the oldest batches of a mapping have had their last step.
type EndRepeatBatches struct {
	Mapping  string `cbor:"1,keyasint"`
	Revision uint64 `cbor:"2,keyasint"` // of the mapping when the rows were unpacked
	Token    uint64 `cbor:"3,keyasint"` // of the last batch that ends

	// Rest has the keys of the rows that could not be delivered. Each gets a [Repeat], and so an event.
	Rest []string `cbor:"4,keyasint,omitempty"`
}

func (EndRepeatBatches) kind() Kind { return kindEndRepeatBatches }

func (c EndRepeatBatches) apply(s *cachesync) Result {
	m, known := s.mappings.get(c.Mapping)
	switch {
	case !known || m.Revision != c.Revision:
		return refuse(CodeVersionMismatch, "the cache has changed since its rows were unpacked")
	case len(c.Rest) > EventsBatchMax || slices.ContainsFunc(c.Rest, func(key string) bool { return len(key) > PKBytesMax }):
		return refuse(CodeInvalid, "rows out of bounds")
	}
	ended := s.dropBatchesOf(c.Mapping, c.Token)
	if len(ended) == 0 {
		return Result{}
	}
	for _, key := range c.Rest {
		s.repeatSingly(RowRef{Mapping: c.Mapping, PK: key}, ended[0].At)
	}
	return Result{}
}

// addBatch stores the rows whose keys have just been removed.
func (s *cachesync) addBatch(pack RowPack) {
	if s.batchBytes < s.capacity.pending*repeatBytesPerSlot {
		s.putBatch(RepeatBatch{Pack: pack, At: s.counters.Now, Token: s.nextToken()})
		return
	}
	for _, row := range pack.unpack() {
		s.repeatSingly(row, s.counters.Now)
	}
}

// addBatchesOf is addBatch for rows that are not packed yet.
func (s *cachesync) addBatchesOf(rows []RowRef) {
	for len(rows) > 0 {
		name := rows[0].Mapping
		var keys []string
		for ; len(rows) > 0 && rows[0].Mapping == name; rows = rows[1:] {
			keys = append(keys, rows[0].PK)
		}

		for _, pack := range PackRows(name, keys) {
			s.addBatch(pack)
		}
	}
}

func (s *cachesync) putBatch(b RepeatBatch) {
	s.batches.set(b.id(), b)
	s.countBatch(b, 1)
}

// countBatch adds a batch to the derived sums (sign 1), or subtracts it (sign -1).
func (s *cachesync) countBatch(b RepeatBatch, sign int) {
	name := b.Pack.Mapping
	s.batchBytes += sign * (len(b.Pack.Keys) + batchOverheadBytes)
	s.batchedRows[name] += sign * b.Pack.Rows
	if s.batchedRows[name] == 0 {
		delete(s.batchedRows, name)
	}
}

// dropBatchesOf deletes the batches of a mapping up to a token, and returns them.
func (s *cachesync) dropBatchesOf(mapping string, token uint64) (dropped []RepeatBatch) {
	s.RepeatBatches(mapping, 0, func(b RepeatBatch) bool {
		if b.Token <= token {
			dropped = append(dropped, b)
		}
		return b.Token <= token
	})
	for _, b := range dropped {
		s.batches.delete(b.id())
		s.countBatch(b, -1)
	}
	return dropped
}

// translateBatches only notes the translation, because unpacking millions of rows would hold up the log.
func (s *cachesync) translateBatches(mapping string, by Backlog) {
	for _, b := range s.dropBatchesOf(mapping, TokenMax) {
		b.KeyParts = composeParts(b.KeyParts, by.KeyParts)
		s.putBatch(b)
	}
}

// composeParts returns one translation that does what two do in turn. The first may be empty.
func composeParts(first, second []int) []int {
	if len(first) == 0 {
		return second
	}
	parts := slices.Repeat([]int{-1}, len(second))
	for i, from := range second {
		if from >= 0 && from < len(first) {
			parts[i] = first[from]
		}
	}
	return parts
}

// RepeatBatches visits the batches of a mapping from a cluster time on, oldest first. A batch stays valid after the view has ended.
func (s *cachesync) RepeatBatches(mapping string, from uint64, visit func(RepeatBatch) bool) {
	if s.batchedRows[mapping] == 0 {
		return
	}
	first := RepeatBatch{Pack: RowPack{Mapping: mapping}, At: from}
	s.batches.ascend(first.id(), func(_ string, b RepeatBatch) bool { return b.Pack.Mapping == mapping && visit(b) })
}
