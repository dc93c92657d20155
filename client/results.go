package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
)

var errResults = errors.New("client: the answer to a batch could not be read")

// readResults splits the answer to a batch of n operations. It only finds where each result begins and ends; the
// operation's caller decodes it. Decoding everything here would read the text twice, and cost more than the rest of an
// operation.
func readResults(text []byte, n int) ([]api.BatchResult, error) {
	results := make([]api.BatchResult, 0, n)
	err := eachMember(text, func(name string, list []byte) error {
		if name != "results" {
			return nil
		}
		return eachElement(list, func(item []byte) error {
			r, err := readResult(item)
			results = append(results, r)
			return err
		})
	})
	if err == nil && len(results) != n {
		err = fmt.Errorf("%w: %d results for %d operations", errResults, len(results), n)
	}
	return results, err
}

func readResult(text []byte) (r api.BatchResult, err error) {
	err = eachMember(text, func(name string, value []byte) (err error) {
		switch name {
		case "status":
			r.Status, err = strconv.Atoi(string(value))
		case "index":
			r.Index, err = strconv.ParseUint(string(value), 10, 64)
		case "body":
			r.Body = value
		case "problem":
			err = json.Unmarshal(value, &r.Problem)
		}
		return err
	})
	return r, err
}

// eachMember calls see for each member of an object. Names with escapes are passed on undecoded, because this API has
// none.
func eachMember(text []byte, see func(name string, value []byte) error) error {
	return each(text, '{', '}', func(rest []byte) (int, error) {
		name := valueLen(rest)
		if name < 2 || rest[0] != '"' {
			return 0, errResults
		}
		at := name + space(rest[name:])
		if at == len(rest) || rest[at] != ':' {
			return 0, errResults
		}
		at++
		at += space(rest[at:])
		size := valueLen(rest[at:])
		if size == 0 {
			return 0, errResults
		}
		return at + size, see(string(rest[1:name-1]), rest[at:at+size])
	})
}

// eachElement calls see for each element of an array.
func eachElement(text []byte, see func(value []byte) error) error {
	return each(text, '[', ']', func(rest []byte) (int, error) {
		size := valueLen(rest)
		if size == 0 {
			return 0, errResults
		}
		return size, see(rest[:size])
	})
}

// each calls one for each part between two brackets. Parts are separated by commas. one returns the length of its part.
func each(text []byte, open, end byte, one func(rest []byte) (int, error)) error {
	at := space(text)
	if at == len(text) || text[at] != open {
		return errResults
	}
	for at++; ; at++ {
		at += space(text[at:])
		if at < len(text) && text[at] == end {
			return nil
		}
		size, err := one(text[at:])
		if err != nil {
			return err
		}
		at += size
		at += space(text[at:])
		switch {
		case at == len(text):
			return errResults
		case text[at] == end:
			return nil
		case text[at] != ',':
			return errResults
		}
	}
}

func space(text []byte) (n int) {
	for n < len(text) && (text[n] == ' ' || text[n] == '\t' || text[n] == '\r' || text[n] == '\n') {
		n++
	}
	return n
}

// valueLen returns the length of the JSON value at the beginning of text, or 0 if there is none or it is incomplete.
func valueLen(text []byte) int {
	depth := 0
	for at := 0; at < len(text); at++ {
		switch text[at] {
		case '"':
			size := stringLen(text[at:])
			if size == 0 {
				return 0
			}
			at += size - 1
		case '{', '[':
			depth++
			continue
		case '}', ']':
			if depth--; depth < 0 {
				return at
			}
		case ',', ':', ' ', '\t', '\r', '\n':
			if depth == 0 {
				return at
			}
			continue
		default: // a number or a word ends where the next delimiter begins
			if depth == 0 && at+1 < len(text) && strings.IndexByte(",:]} \t\r\n", text[at+1]) < 0 {
				continue
			}
		}
		if depth == 0 {
			return at + 1
		}
	}
	return 0
}

func stringLen(text []byte) int {
	for at := 1; at < len(text); at++ {
		switch text[at] {
		case '\\':
			at++
		case '"':
			return at + 1
		}
	}
	return 0
}
