package appfile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/textfile"
	"github.com/quiescehq/quiesce/internal/util/yamlfile"
)

const (
	// Stdin is the path that stands for standard input.
	Stdin = "-"

	fileBytesMax = 8 << 20
	nameRule     = "a name must have 1 to 63 characters of a-z, 0-9, dot, underscore and hyphen, the first a letter or digit"
)

// App has the entries of some files, sorted by name.
type App struct {
	Files    []string // the names that the files give themselves
	Caches   []Cache
	Services []Service

	FromDirectory bool     // one of the paths is a directory
	Skipped       []string // the files in its subdirectories that were not given too
}

// Entry is what caches and services have in common.
type Entry struct {
	Name  string
	File  string // the name that its file gives itself; may be empty
	Place string // where it stands, as the beginning of a message
}

// document is one file as it is written.
type document struct {
	Name     string                  `json:"name"`
	Source   string                  `json:"source"` // of the caches that name none
	Target   string                  `json:"target"` // of the caches that name none
	Caches   map[string]cacheEntry   `json:"caches"`
	Services map[string]serviceEntry `json:"services"`
}

// Read reads files, and the YAML and JSON files in directories. Its error has one line for each mistake.
func Read(paths []string, stdin io.Reader) (app App, err error) {
	var faults []error
	given := map[string]bool{}
	for _, path := range paths {
		files, err := app.filesAt(path)
		faults = append(faults, err)
		for _, file := range files {
			faults = append(faults, app.read(file, stdin))
			given[absolute(file)] = true
		}
	}
	app.Skipped = slices.DeleteFunc(app.Skipped, func(file string) bool { return given[absolute(file)] })
	faults = append(faults, sortEntries(app.Caches, func(c Cache) Entry { return c.Entry })...)
	faults = append(faults, sortEntries(app.Services, func(s Service) Entry { return s.Entry })...)
	return app, errors.Join(faults...)
}

// filesAt returns the path itself unless that is a directory. It leaves out hidden files, and notes those of subdirectories as skipped.
func (app *App) filesAt(path string) (files []string, err error) {
	if info, err := os.Stat(path); path == Stdin || err != nil || !info.IsDir() {
		return []string{path}, nil // reading it reports an error
	}

	app.FromDirectory = true
	err = fs.WalkDir(os.DirFS(path), ".", func(name string, entry fs.DirEntry, err error) error {
		if name == "." {
			return err
		}

		isHidden := strings.HasPrefix(entry.Name(), ".")
		hasSuffix := slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name)))
		switch {
		case isHidden && entry.IsDir():
			return fs.SkipDir
		case isHidden, entry.IsDir(), !hasSuffix:
		case strings.Contains(name, "/"):
			app.Skipped = append(app.Skipped, filepath.Join(path, name))
		default:
			files = append(files, filepath.Join(path, name))
		}
		return nil // a subdirectory need not be readable
	})

	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(files) == 0 {
		err = fmt.Errorf("%s has no file whose name ends in .yaml, .yml or .json", path)
	}
	return files, err
}

func absolute(path string) string {
	whole, _ := filepath.Abs(path) // without a working directory, the path stays as it is
	return cmp.Or(whole, path)
}

// sortEntries returns an error for each name that occurs again.
func sortEntries[T any](all []T, entry func(T) Entry) (faults []error) {
	slices.SortStableFunc(all, func(a, b T) int { return cmp.Compare(entry(a).Name, entry(b).Name) })
	for i := 1; i < len(all); i++ {
		if entry(all[i]).Name == entry(all[i-1]).Name {
			faults = append(faults, fmt.Errorf("%s: is already declared in %s", entry(all[i]).Place, entry(all[i-1]).Place))
		}
	}
	return faults
}

func (app *App) read(path string, stdin io.Reader) (err error) {
	var text []byte
	if path == Stdin {
		path = "standard input"
		text, err = textfile.ReadFrom(stdin, path, fileBytesMax)
	} else {
		text, err = textfile.Read(path, fileBytesMax)
	}
	if err != nil {
		return err
	}

	var doc document
	lines, err := yamlfile.Reader{Tag: "json", Text: plainValue, QuotedItem: true, Extensions: true}.Decode(text, &doc)
	if err != nil {
		return errors.New(path + ": " + strings.ReplaceAll(err.Error(), "\n", "\n"+path+": "))
	}
	if len(lines) == 0 {
		return fmt.Errorf("%s is empty; quiesce export prints a file to begin with", path)
	}

	r := &reading{path: path, lines: lines}
	app.take(r, doc)
	return errors.Join(r.faults...)
}

// plainValue is withoutUnit, except for an entry whose own name looks like that of a setting with a unit.
func plainValue(at yamlfile.Place, written string) (string, error) {
	if strings.Count(at.Setting, ".") < 2 {
		return written, refuseVariable(written)
	}
	if at.Name() == "mapping" { // its text is read later, without its comments
		return written, nil
	}
	return withoutUnit(at, written)
}

func (app *App) take(r *reading, doc document) {
	if doc.Name != "" {
		r.require(mapping.ValidName(doc.Name), "name", nameRule)
		app.Files = append(app.Files, doc.Name)
	}
	if len(doc.Caches) > fsm.MappingsMax {
		r.require(false, "caches", "has %d entries, and a cluster holds at most %d", len(doc.Caches), fsm.MappingsMax)
		return
	}

	entry := func(kind, name string) Entry {
		r.entry = ""
		r.require(mapping.ValidName(name), kind+"."+name, nameRule)
		r.entry = kind + "." + name
		return Entry{Name: name, File: doc.Name, Place: r.place("")}
	}

	for _, name := range slices.Sorted(maps.Keys(doc.Caches)) {
		c := Cache{Entry: entry("caches", name), DSNSecret: doc.Caches[name].TriggerDSNSecret}
		c.Request = doc.Caches[name].request(r, doc)
		c.Schedule = doc.Caches[name].Schedule.request(r)
		if size := len(c.Request.Spec); size > api.SpecBytesMax {
			r.require(false, "", "its specification has %d bytes, and may have at most %d", size, api.SpecBytesMax)
			return // aliases may repeat it until the memory is full
		}
		app.Caches = append(app.Caches, c)
	}

	for _, name := range slices.Sorted(maps.Keys(doc.Services)) {
		s := Service{Entry: entry("services", name)}
		s.Request = doc.Services[name].request(r)
		s.Request.File = doc.Name
		app.Services = append(app.Services, s)
	}
}

// reading collects the mistakes of one file.
type reading struct {
	path   string
	lines  map[string]int
	entry  string // that is being read, such as caches.orders
	faults []error
}

func (r *reading) setting(name string) string { return strings.Trim(r.entry+"."+name, ".") }

// has reports whether the entry has a setting.
func (r *reading) has(name string) bool { return r.lines[r.setting(name)] > 0 }

func (r *reading) place(name string) string {
	return r.path + ": " + yamlfile.Place{Line: cmp.Or(r.lines[r.setting(name)], r.lines[r.entry]), Setting: r.setting(name)}.String()
}

// require notes a mistake in a setting of the entry unless a condition holds.
func (r *reading) require(holds bool, name, format string, args ...any) {
	if !holds {
		r.faults = append(r.faults, fmt.Errorf("%s: %s", r.place(name), fmt.Sprintf(format, args...)))
	}
}

// excludes notes a mistake if the entry has a setting together with any of some others.
func (r *reading) excludes(name string, others ...string) {
	for _, other := range others {
		r.require(!r.has(name) || !r.has(other), other, "cannot stand beside %s; remove one of the two", name)
	}
}
