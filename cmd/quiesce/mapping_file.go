package main

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/textfile"
	"github.com/quiescehq/quiesce/internal/yamlfile"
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
	FormerColumns []string `json:"former_columns"`
}

// readSpec reads a mapping in YAML or JSON from a file, or for - from standard input.
func readSpec(file string) (mapping.Spec, error) {
	spec, _, err := readSpecLines(file)
	return spec, err
}

// readSpecLines also returns the line of each setting that the file names.
func readSpecLines(file string) (mapping.Spec, map[string]int, error) {
	var text []byte
	var err error
	if file == "-" {
		file = "standard input"
		text, err = textfile.ReadFrom(os.Stdin, file, api.SpecBytesMax)
	} else {
		text, err = textfile.Read(file, api.SpecBytesMax)
	}
	if err != nil {
		return mapping.Spec{}, nil, usage("%w", err)
	}
	spec, lines, err := decodeSpec(text)
	if err != nil {
		return spec, nil, usage("%s: %s", file, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	if len(lines) == 0 {
		return spec, nil, usage("%s: no specification in it", file)
	}
	return spec, lines, nil
}

// decodeSpec reads a specification, alone or as a part of the output of mapping show.
func decodeSpec(text []byte) (spec mapping.Spec, lines map[string]int, err error) {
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

// readSpecFor reads the file of a mapping in the cluster. The file may leave out servers and mode, as that of mapping guess
// does. They are then those of the present mapping, or else the only servers and write_through.
func (c *cli) readSpecFor(ctx context.Context, name, file string) (mapping.Spec, error) {
	spec, err := readSpec(file)
	if err != nil || spec.Source != "" && spec.Target != "" && spec.Mode != "" {
		return spec, err
	}
	present, err := c.declaredSpec(ctx, name)
	if err != nil {
		return spec, err
	}
	if present == nil {
		present = &mapping.Spec{Mode: mapping.WriteThrough}
	}
	spec.Mode = cmp.Or(spec.Mode, present.Mode)
	if spec.Source, err = c.serverOrOnly(ctx, "source", cmp.Or(spec.Source, present.Source)); err != nil {
		return spec, err
	}
	spec.Target, err = c.serverOrOnly(ctx, "target", cmp.Or(spec.Target, present.Target))
	return spec, err
}

// serverOrOnly returns the given name or, if that is empty, that of the nodes' only source or target.
func (c *cli) serverOrOnly(ctx context.Context, kind, given string) (string, error) {
	if given != "" {
		return given, nil
	}
	var all struct{ Sources, Targets []api.Server }
	if err := c.call(ctx, http.MethodGet, "/v1/"+kind+"s", nil, &all); err != nil {
		return "", err
	}
	servers := slices.Concat(all.Sources, all.Targets)
	if len(servers) > 1 {
		return "", usage("the nodes have several %[1]ss, which quiesce %[1]s ls lists: add a line such as %[1]s: %s to the file",
			kind, servers[0].Name)
	}
	only, err := onlyServer(kind, "", servers)
	return only.Name, err
}

// withoutUnit returns the plain number for a duration in a field of milliseconds, and for a percentage.
func withoutUnit(at yamlfile.Place, written string) (string, error) {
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
