package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
)

// ErrTooLarge means that a file is past its limit.
var ErrTooLarge = errors.New("is too large")

// Read returns the text of a file of at most bytesMax bytes. Its errors name the path.
func Read(path string, bytesMax int) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return ReadFrom(file, path, bytesMax)
}

// ReadFrom is [Read] for a file that is open. name is for errors.
func ReadFrom(in io.Reader, name string, bytesMax int) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(in, int64(bytesMax)+1))
	if err != nil {
		return nil, err
	}
	if len(content) > bytesMax {
		return nil, fmt.Errorf("%s %w: it may have at most %d bytes", name, ErrTooLarge, bytesMax)
	}
	return toUTF8(content), nil
}

// toUTF8 removes a byte order mark, and converts UTF-16, which PowerShell writes.
func toUTF8(content []byte) []byte {
	var order binary.ByteOrder
	switch {
	case len(content)%2 == 0 && bytes.HasPrefix(content, []byte{0xff, 0xfe}):
		order = binary.LittleEndian
	case len(content)%2 == 0 && bytes.HasPrefix(content, []byte{0xfe, 0xff}):
		order = binary.BigEndian
	default:
		return bytes.TrimPrefix(content, []byte("\ufeff"))
	}
	units := make([]uint16, len(content)/2-1)
	for i := range units {
		units[i] = order.Uint16(content[2+2*i:])
	}
	return []byte(string(utf16.Decode(units)))
}
