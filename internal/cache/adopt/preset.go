package adopt

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/yamlfile"
)

// siteMark stands in the templates of a preset for the text that differs between installations.
const siteMark = "$site"

const sitesMax = 20 // of one preset, whose keys are looked up

//go:embed presets/*.yaml
var presetFiles embed.FS

// preset lists the templates of a known application. presets/README.md describes its file.
type preset struct {
	Name      string                 `json:"name"`
	TriedWith string                 `json:"tried_with"`
	LeavesOut []string               `json:"leaves_out"`
	Landmark  landmark               `json:"landmark"`
	Tables    map[string]presetTable `json:"tables"` // by their names without the installation's prefix
}

// landmark is a template by whose keys an installation is found.
type landmark struct {
	Table string `json:"table"`
	Key   string `json:"key"`
}

type presetTable struct {
	Keys        []string `json:"keys"`
	MayBeAbsent []string `json:"may_be_absent"` // further templates
}

func readPresets() (all []preset, err error) {
	files, err := fs.Glob(presetFiles, "presets/*.yaml")
	for _, file := range files {
		text, err := presetFiles.ReadFile(file)
		if err != nil {
			return nil, err
		}
		var one preset
		if _, err := (yamlfile.Reader{Tag: "json"}).Decode(text, &one); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		all = append(all, one)
	}
	return all, err
}

// tryPresets proposes the templates of each known application whose tables and keys are there, and returns those applications.
func (p *proposer) tryPresets(ctx context.Context) (found []api.SurveyedPreset, err error) {
	presets, err := readPresets()
	if err != nil {
		return nil, err
	}
	for _, known := range presets {
		before := len(p.proposals)
		for _, t := range p.tables {
			err := p.tryPreset(ctx, known, t)
			if err = p.unlessOnly(ctx, t, err); err != nil {
				return nil, err
			}
		}
		if len(p.proposals) > before {
			found = append(found, api.SurveyedPreset{Name: known.Name, TriedWith: known.TriedWith, LeavesOut: known.LeavesOut})
		}
	}
	return found, nil
}

// tryPreset proposes the templates of a preset if a table is that of its landmark.
func (p *proposer) tryPreset(ctx context.Context, known preset, marked *table) error {
	tablePrefix, fits := strings.CutSuffix(marked.name, known.Landmark.Table)
	if !fits || marked.database != p.tables[0].database {
		return nil
	}

	tables := map[string]*table{}
	for name := range known.Tables {
		at := slices.IndexFunc(p.tables, func(t *table) bool { return t.name == tablePrefix+name && t.database == marked.database })
		if at < 0 {
			return nil
		}
		tables[name] = p.tables[at]
	}

	sites, err := p.sitesOf(ctx, known.Landmark.Key, marked)
	if err != nil {
		return err
	}
	sites = likeliestSites(sites, strings.Trim(tablePrefix, "_"), marked.source.Database())
	caution := ""
	if len(sites) > 1 {
		caution = "Redis has the keys of several installations. Adopt only those that belong to this database."
	}

	for _, site := range sites {
		for _, name := range slices.Sorted(maps.Keys(tables)) {
			listed := known.Tables[name]
			for i, template := range slices.Concat(listed.Keys, listed.MayBeAbsent) {
				p.proposeListed(tables[name], api.SurveyedTemplate{Template: withSite(template, site), Preset: known.Name, Caution: caution,
					MayBeAbsent: i >= len(listed.Keys)})
			}
		}
	}
	return nil
}

func withSite(template, site string) string {
	return strings.ReplaceAll(template, siteMark, templateOf(site, nil))
}

var columnInTemplate = regexp.MustCompile(`\{[^{}]+\}`)

// sitesOf returns the texts in place of siteMark with which most keys of a template have rows in a table.
func (p *proposer) sitesOf(ctx context.Context, template string, t *table) (sites []string, err error) {
	before, after, _ := strings.Cut(columnInTemplate.ReplaceAllString(template, hole), siteMark)
	tried := 0
	for _, form := range p.untried {
		rest, begins := strings.CutPrefix(form.name, before)
		site, ends := strings.CutSuffix(rest, after)
		if !begins || !ends || strings.Contains(site, hole) || tried == sitesMax {
			continue
		}

		tried++
		m := t.reader(withSite(template, site))
		if m == nil {
			continue
		}

		rows, err := t.rowsOf(ctx, m, form.samples)
		if err != nil {
			return nil, err
		}
		if 2*count(rows, func(own []mapping.Row) bool { return len(own) > 0 }) > len(rows) {
			sites = append(sites, site)
		}
	}
	return sites, nil
}

// likeliestSites keeps the sites that contain the prefix of the tables, and of these the ones that contain the name of the
// database, as far as there are any. Applications usually make their keys of those names.
func likeliestSites(sites []string, clues ...string) []string {
	for _, clue := range clues {
		matching := slices.DeleteFunc(slices.Clone(sites), func(site string) bool { return !strings.Contains(site, clue) })
		if len(matching) > 0 {
			sites = matching
		}
	}
	return sites
}

// proposeListed proposes a template of a preset, unless this version of the application lacks its columns.
func (p *proposer) proposeListed(t *table, listed api.SurveyedTemplate) {
	m := t.reader(listed.Template)
	if m == nil {
		return
	}
	found := proposal{SurveyedTemplate: listed, table: t, reader: m, kind: mapping.TypeString}
	found.Table = t.fullName()
	found.Database = p.database
	found.Evidence = api.EvidenceKey
	found.Format = "unknown"
	found.covers = func(key string) bool {
		tuple, parses := m.Parse(key)
		return parses && !m.Spills(tuple)
	}
	for _, shape := range p.keyCounts.shapes {
		if own := count(shape.samples, found.covers); own > 0 {
			found.Keys += shape.keys * uint64(own) / uint64(len(shape.samples))
		}
	}
	p.propose(found)
}
