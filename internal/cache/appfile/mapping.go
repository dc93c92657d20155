package appfile

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/yamlfile"
)

// shownMapping is the output of mapping show in YAML or JSON. Only its specification is used.
type shownMapping struct {
	Spec mapping.Spec `json:"spec"`

	Name          string   `json:"name"`
	Revision      string   `json:"revision"`
	Pending       string   `json:"pending"`
	Dead          string   `json:"dead"`
	Index         string   `json:"index"`
	Changed       string   `json:"changed"`
	File          string   `json:"file"`
	Excluded      []string `json:"excluded"`
	FormerColumns []string `json:"former_columns"`

	// An entry of mapping ls has these.
	KeyTypes         map[string]string `json:"key_types"`
	IgnoredInParents []string          `json:"ignored_in_parents"`
	IgnoredIfNested  []string          `json:"ignored_if_nested"`
}

// DecodeSpec reads a specification, alone or as a part of the output of mapping show.
func DecodeSpec(text []byte) (spec mapping.Spec, lines map[string]int, err error) {
	reader := yamlfile.Reader{Tag: "json", Text: withoutUnit}
	var shown shownMapping
	all, err := reader.Decode(text, &shown)
	if _, isShown := all["spec"]; !isShown {
		lines, err = reader.Decode(text, &spec)
		return spec, lines, err
	}
	lines = map[string]int{}
	for setting, line := range all {
		if own, within := strings.CutPrefix(setting, "spec."); within {
			lines[own] = line
		}
	}
	return shown.Spec, lines, err
}

// withoutUnit returns the plain number for a duration in a field of milliseconds, and for a percentage.
func withoutUnit(at yamlfile.Place, written string) (string, error) {
	if err := refuseVariable(written); err != nil {
		return "", err
	}
	switch {
	case at.Name() == "ttl_jitter":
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

// variable does not match a key with a dollar sign before a column that is called env or file, such as ${file:hex}.
var variable = regexp.MustCompile(`\$\{(env:[A-Z_]|file:[./])[^}]*\}`)

func refuseVariable(written string) error {
	if !variable.MatchString(written) {
		return nil
	}
	return errors.New("${env:NAME} and ${file:PATH} are replaced only in the configuration of a node; " +
		"write the value itself, or fill it in beforehand with a program such as envsubst")
}
