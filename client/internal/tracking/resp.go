package tracking

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"slices"
	"strconv"
)

// The types of RESP3 that the package tells apart.
const (
	kindError = '-'
	kindNull  = '_'
	kindPush  = '>'
)

const (
	replyBytesMax = 512 << 20 // the largest string of Redis
	replyDepthMax = 8
)

var errProtocol = errors.New("the server's reply is not RESP3")

// reply is one message of Redis.
type reply struct {
	kind  byte
	text  []byte  // of a string, a number or an error; nil for the other types
	items []reply // a map has its keys and values in turn
}

// refusal is an error that Redis has sent.
type refusal string

func (r refusal) Error() string { return string(r) }

func (r reply) err() error {
	if r.kind == kindError {
		return refusal(r.text)
	}
	return nil
}

func (r reply) hasCode(code string) bool {
	return r.kind == kindError && bytes.HasPrefix(r.text, []byte(code+" "))
}

func appendCommand(b []byte, words ...string) []byte {
	b = appendLength(b, '*', len(words))
	for _, word := range words {
		b = appendLength(b, '$', len(word))
		b = append(b, word...)
		b = append(b, "\r\n"...)
	}
	return b
}

func appendLength(b []byte, kind byte, length int) []byte {
	b = strconv.AppendInt(append(b, kind), int64(length), 10)
	return append(b, "\r\n"...)
}

func readReply(from *bufio.Reader, depth int) (reply, error) {
	line, err := from.ReadSlice('\n')
	if err != nil {
		return reply{}, err
	}
	if len(line) < len("_\r\n") || depth > replyDepthMax {
		return reply{}, errProtocol
	}

	r := reply{kind: line[0]}
	line = line[1 : len(line)-2]
	switch r.kind {
	case kindNull:
		return r, nil
	case '+', ':', ',', '#', kindError:
		r.text = bytes.Clone(line)
		return r, nil
	}

	length, err := strconv.Atoi(string(line))
	if err != nil || length < 0 || length > replyBytesMax {
		return r, errProtocol
	}
	switch r.kind {
	case '$', '=':
		r.text = slices.Grow([]byte{}, length)[:length] // its capacity shows what it really takes
		if _, err = io.ReadFull(from, r.text); err == nil {
			_, err = from.Discard(len("\r\n"))
		}
	case '*', '~', kindPush:
		r.items, err = readItems(from, length, depth)
	case '%':
		r.items, err = readItems(from, 2*length, depth)
	default:
		err = errProtocol
	}
	return r, err
}

func readItems(from *bufio.Reader, count, depth int) (items []reply, err error) {
	for range count {
		item, err := readReply(from, depth+1)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	return items, nil
}
