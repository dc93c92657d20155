package main

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/textfile"
	"github.com/quiescehq/quiesce/internal/yamlfile"
)

// readSpec reads a mapping in YAML or JSON from a file, or for - from standard input. It returns a mapping.Spec.
func readSpec(file string) (any, error) {
	spec, _, err := readSpecLines(file)
	return spec, err
}

// readSpecLines also returns the line of each setting that the file names.
func readSpecLines(file string) (any, map[string]int, error) {
	var text []byte
	var err error
	if file == "-" {
		file = "standard input"
		text, err = textfile.ReadFrom(os.Stdin, file, api.SpecBytesMax)
	} else {
		text, err = textfile.Read(file, api.SpecBytesMax)
	}
	if err != nil {
		return nil, nil, usage("%w", err)
	}
	var spec mapping.Spec
	lines, err := yamlfile.Reader{Tag: "json", Text: withoutUnit}.Decode(text, &spec)
	if err != nil {
		return nil, nil, usage("%s: %s", file, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	if len(lines) == 0 {
		return nil, nil, usage("%s: no specification in it", file)
	}
	return spec, lines, nil
}

// withoutUnit returns the plain number for a duration in a field of milliseconds, and for a percentage.
func withoutUnit(at yamlfile.Place, written string) (string, error) {
	switch {
	case at.Setting == "ttl_jitter":
		return strings.TrimSuffix(written, "%"), nil
	case !strings.HasSuffix(at.Setting, "_ms"):
		return written, nil
	}
	if span, err := yamlfile.ParseDuration(written); err == nil && span%time.Millisecond == 0 {
		return strconv.FormatInt(span.Milliseconds(), 10), nil
	}
	_, notDecimal := strconv.ParseFloat(strings.ReplaceAll(written, "_", ""), 64)
	if _, notInteger := strconv.ParseInt(written, 0, 64); notDecimal != nil && notInteger != nil {
		return "", errors.New("must be whole milliseconds, or " + yamlfile.FormDuration)
	}
	return written, nil
}
