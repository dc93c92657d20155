package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

var notInName = regexp.MustCompile(`[^a-z0-9._-]+`)

// cacheName returns the name of the mapping for what people call it, such as album for the table Album.
func cacheName(given string) (string, error) {
	if mapping.ValidName(given) {
		return given, nil
	}
	name := strings.Trim(notInName.ReplaceAllString(strings.ToLower(given), "_"), "._-")
	if name = name[:min(len(name), 63)]; name == "" {
		return "", usage("%q has no letter a-z or digit from which to make a name: use quiesce cache add NAME --table %s", given, argument(given))
	}
	return name, nil
}

// declaredSpec returns the specification of a mapping, or nil if there is none.
func (c *cli) declaredSpec(ctx context.Context, name string) (*mapping.Spec, error) {
	var m api.Mapping
	if err := c.call(ctx, http.MethodGet, mappingPath(name), nil, &m); refusedWith(err, api.CodeMappingNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var spec mapping.Spec
	if err := json.Unmarshal(m.Spec, &spec); err != nil {
		return nil, fmt.Errorf("cache %s: %w", name, err)
	}
	return &spec, nil
}
