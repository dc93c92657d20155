package textfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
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

	// A byte order mark is removed, and UTF-16, which PowerShell writes, is converted. All other bytes stay as they are.
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	return text, err
}

var lineEnd = regexp.MustCompile(`\r\n?|\n`)

// Lines splits a text at the line ends of any operating system.
func Lines(text string) []string { return lineEnd.Split(text, -1) }
