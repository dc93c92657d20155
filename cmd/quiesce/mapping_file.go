package main

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/textfile"
)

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
	spec, lines, err := appfile.DecodeSpec(text)
	if err != nil {
		return spec, nil, usage("%s: %s", file, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	if len(lines) == 0 {
		return spec, nil, usage("%s: no specification in it", file)
	}
	return spec, lines, nil
}

// readSpecFor reads the file of a mapping in the cluster. The file may leave out servers and mode, as that of mapping guess
// does. They are then those of the present mapping, or else the only servers and write_through.
func (c *cli) readSpecFor(ctx context.Context, name, file string) (mapping.Spec, error) {
	spec, err := readSpec(file)
	spec.SetSources(spec.Sources)
	isComplete := spec.Source != "" && spec.Target != "" && spec.Mode != ""
	if err != nil || isComplete {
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

// namedSettings returns the JSON of the settings that a file has, because a cache keeps the others. One that the file empties is null.
func namedSettings(spec mapping.Spec, lines map[string]int) (json.RawMessage, error) {
	encoded, err := json.Marshal(spec)
	if err != nil {
		return nil, err
	}
	var all map[string]json.RawMessage
	if err := json.Unmarshal(encoded, &all); err != nil {
		return nil, err
	}

	named := map[string]json.RawMessage{}
	for setting := range lines {
		if !strings.ContainsAny(setting, ".[") {
			named[setting] = all[setting]
		}
	}
	if spec.Table != "" { // the name of a new cache may stand for it
		named["table"] = all["table"]
	}
	return json.Marshal(named)
}
