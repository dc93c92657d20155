package forms

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/json"
	"io"
	"reflect"
	"unicode/utf8"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/klauspost/compress/s2"
)

const (
	unpackedBytesMax = 1 << 20 // a small value may unpack into gigabytes
	nestingMax       = 32

	// The library go-redis/cache ends each value with one of these bytes.
	endsPlain      = 0
	endsCompressed = 1
)

// Unpacked returns what a compressed value contains, and MessagePack as JSON. It returns any other value as it is.
func Unpacked(held []byte) []byte {
	if len(held) < 2 {
		return held
	}

	body, last := held[:len(held)-1], held[len(held)-1]
	switch last {
	case endsPlain:
	case endsCompressed:
		body = fromS2(body)
	default:
		body = nil
	}
	if document := fromMessagePack(body); document != nil {
		return document
	}

	if utf8.Valid(held) {
		return held
	}
	if inner := inflated(held); inner != nil {
		held = inner
	}
	if document := fromMessagePack(held); document != nil && !utf8.Valid(held) {
		return document
	}
	return held
}

// fromS2 returns nil if the bytes are not compressed with S2 or Snappy.
func fromS2(packed []byte) []byte {
	size, err := s2.DecodedLen(packed)
	if err != nil || size > unpackedBytesMax {
		return nil
	}
	inner, err := s2.Decode(nil, packed)
	if err != nil {
		return nil
	}
	return inner
}

// inflated returns nil if the bytes are not compressed with gzip or zlib.
func inflated(packed []byte) []byte {
	reader, err := zlib.NewReader(bytes.NewReader(packed))
	if err != nil {
		reader, err = gzip.NewReader(bytes.NewReader(packed))
	}
	if err != nil {
		return nil
	}
	inner, err := io.ReadAll(io.LimitReader(reader, unpackedBytesMax+1))
	if err != nil || len(inner) > unpackedBytesMax {
		return nil
	}
	return inner
}

var messagePack = func() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true} // this setting also tells texts from bytes
	h.MapType = reflect.TypeFor[map[string]any]()
	h.MaxDepth = nestingMax
	return h
}()

// fromMessagePack returns nil unless the bytes are exactly one value that JSON can express.
func fromMessagePack(packed []byte) []byte {
	if len(packed) == 0 || len(packed) > unpackedBytesMax {
		return nil
	}
	var tree any
	decoder := codec.NewDecoderBytes(packed, messagePack)
	if decoder.Decode(&tree) != nil || decoder.NumBytesRead() != len(packed) {
		return nil
	}
	var document bytes.Buffer
	encoder := json.NewEncoder(&document)
	encoder.SetEscapeHTML(false)
	if encoder.Encode(tree) != nil {
		return nil
	}
	return bytes.TrimSpace(document.Bytes())
}
