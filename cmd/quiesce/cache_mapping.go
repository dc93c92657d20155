package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/secretname"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/util/text"
)

func (c *cli) mappingCommand() *cobra.Command {
	return group("mapping", "Define how MySQL rows become Redis keys", c.mappingLs(), c.mappingShow(),
		c.mappingGuess(), c.mappingCheck(), c.mappingGrants(), c.mappingRm())
}

func (c *cli) mappingLs() *cobra.Command {
	return ls(c, listing{short: "List mappings", path: "/v1/mappings"},
		func(l *api.Mappings) (*api.Page, *[]api.Mapping) { return &l.Page, &l.Mappings },
		func(w io.Writer, mappings []api.Mapping) {
			t := &table{head: []string{"MAPPING", "REVISION", "FROM", "TO", "KEY", "MODE", "PENDING", "DEAD"}}
			for _, m := range mappings {
				s := mappingSummary(m.Spec)
				table := mapping.TableName{Database: s.Database, Table: s.Table}
				t.add(m.Name, number(m.Revision), s.Source+"/"+table.String(), s.Target, s.key(), s.Mode, fmt.Sprint(m.Pending), fmt.Sprint(m.Dead))
			}
			t.write(w)
			for _, m := range mappings {
				if m.Changed != "" {
					fmt.Fprintf(w, "\n%s writes no values: %s\n", m.Name, plain(m.Changed))
				}
			}
		})
}

// summary has the fields of a specification that a list shows.
type summary struct {
	Source, Database, Table, Target, Key, Mode string
	Keys, Prefixes                             []string
}

func (s summary) key() string {
	if s.Key == "" && len(s.Keys) > 0 {
		return fmt.Sprintf("%s and %d more", s.Keys[0], len(s.Keys)-1)
	}
	if s.Key == "" && len(s.Prefixes) > 0 {
		return strings.Join(s.Prefixes, "*, ") + "*"
	}
	return s.Key
}

func mappingSummary(spec json.RawMessage) (s summary) {
	_ = json.Unmarshal(spec, &s) // fields of a newer version are ignored
	return s
}

func (c *cli) mappingShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a mapping",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var m api.Mapping
			if err := c.call(cmd.Context(), http.MethodGet, "/v1/mappings/"+url.PathEscape(args[0]), nil, &m); err != nil {
				return err
			}
			return c.show(m, func(w io.Writer) { writeMapping(w, m) })
		},
	}
}

func writeMapping(w io.Writer, m api.Mapping) {
	fmt.Fprintf(w, "# %s, revision %d, %d pending, %d dead\n", m.Name, m.Revision, m.Pending, m.Dead)
	if m.Changed != "" {
		fmt.Fprintf(w, "# it writes no values: %s\n", plain(m.Changed))
	}
	text, err := toYAML(m.Spec)
	if err != nil {
		text = m.Spec
	}
	fmt.Fprintf(w, "%s", text)
}

func (c *cli) mappingCheck() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "check NAME [-f FILE]",
		Short: "Check a mapping against its table and its Redis server",
		Long: `Check a mapping: its columns, indexes and privileges, the eviction policy of Redis, and what one row becomes.
Nothing is changed.

With -f the mapping of a file is checked, otherwise the one in the cluster. The exit code is 1 if it would be
refused.`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			got, err := c.checkMapping(cmd.Context(), args[0], file)
			if err != nil {
				return err
			}
			if err := c.show(got, func(w io.Writer) { writeMappingCheck(w, got) }); err != nil {
				return err
			}
			if !got.OK {
				return &exitError{code: exitRefused}
			}
			return nil
		},
	}
	cmd.Flags().StringVarP(&file, "file", "f", "", "file with the mapping, in YAML or JSON; - is standard input")
	return cmd
}

// checkMapping asks the cluster to check the mapping in a file or, without a file, the declared one.
func (c *cli) checkMapping(ctx context.Context, name, file string) (got api.MappingCheck, err error) {
	var spec any
	if file != "" {
		if spec, err = c.readSpecFor(ctx, name, file); err != nil {
			return got, err
		}
	}
	return got, c.post(ctx, "/v1/mappings/"+url.PathEscape(name)+"/check", spec, &got)
}

func (c *cli) mappingGrants() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "grants NAME [-f FILE]",
		Short: "Print the MySQL and Redis privileges that a mapping needs",
		Long: `Print the statements that give the accounts of the nodes the privileges that a mapping needs, and no more. Fill
in the names and passwords of your accounts: Redis takes a password as >PASSWORD.

For several mappings run the statements of each. After the first, leave out "resetkeys resetchannels -@all" in
the Redis command.

Amazon ElastiCache refuses that command. The last line has the same rules as an access string for one of its users.`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			got, err := c.checkMapping(cmd.Context(), args[0], file)
			if err != nil {
				return err
			}
			if len(got.Grants) == 0 {
				var why []string
				for _, f := range got.Findings {
					why = append(why, strings.TrimPrefix(f.Field+": "+f.Reason, ": "))
				}
				return fmt.Errorf("the mapping cannot be used: %s", strings.Join(why, "; "))
			}
			c.say("warning: " + ownAccountsNote)
			return c.show(got.Grants, func(w io.Writer) {
				for _, grant := range got.Grants {
					if strings.HasPrefix(grant, "GRANT ") {
						grant += ";"
					}
					fmt.Fprintln(w, plain(grant))
					if rules := rediscache.AccessString(grant); rules != "" {
						fmt.Fprintln(w, "# On Amazon ElastiCache, give the user this access string instead:", plain(rules))
						c.say(`warning: this ACL SETUSER revokes the account's other permissions; ` +
							`if another cache or an application uses the account, leave out "resetkeys resetchannels -@all"`)
					}
				}
			})
		},
	}
	cmd.Flags().StringVarP(&file, "file", "f", "", "file with the mapping, in YAML or JSON; - is standard input")
	return cmd
}

func writeMappingCheck(w io.Writer, got api.MappingCheck) {
	verdict := "it can be declared"
	if !got.OK {
		verdict = "the check has failed, so this mapping cannot be applied"
	}
	fmt.Fprintln(w, verdict)
	if len(got.Findings) > 0 {
		fmt.Fprintln(w)
		t := &table{head: []string{"LEVEL", "FIELD", "FINDING"}}
		for _, f := range got.Findings {
			t.add(f.Level, f.Field, f.Reason)
		}
		t.write(w)
	}
	if got.Explain != "" {
		fmt.Fprintf(w, "\nrows are read by: %s\n", plain(got.Explain))
	}
	if s := got.Sample; s != nil {
		fmt.Fprintf(w, "\na row, %s, becomes\n", plain(keyText(s.PK)))
		for _, key := range s.Keys {
			fmt.Fprintf(w, "  %s\n", plain(key))
		}
		if s.Value != "" {
			fmt.Fprintf(w, "  = %s\n", plain(s.Value))
		}
	}
}

func (c *cli) mappingRm() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "rm NAME",
		Short: "Remove a mapping but keep its keys and triggers (see also cache rm)",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			method, path := http.MethodDelete, mappingPath(args[0])
			if force {
				method, path = http.MethodPost, path+"/discard"
			}
			err := c.call(cmd.Context(), method, path, nil, nil)
			if refusedWith(err, api.CodeMappingInUse) && !force {
				return advise(err, "--force discards its events and cancels its reconciliation")
			} else if err != nil {
				return err
			}
			if err := c.done("%s is removed", args[0]); err != nil {
				return err
			}
			c.say("its keys stay, and so do its triggers if it has any: quiesce source triggers " + args[0] + " --drop")
			return nil
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "discard its pending events, and cancel its reconciliation")
	return cmd
}

func (c *cli) mappingGuess() *cobra.Command {
	var asked onceAsked
	var table, key string
	cmd := &cobra.Command{
		Use:   "guess --mysql DSN --redis HOST:PORT --table TABLE --key KEY",
		Short: "Draft a mapping from a table and one cached key",
		Long: `Write a first version of a mapping, from a table and one key that an application has cached. The command finds
the row of the key, and the columns in its value. It only reads, and needs no cluster.

Check the comments in the result, and correct it. Then compare all rows: quiesce reconciliation once -f FILE.

The DSN can also come from $` + envDSN + `, and the password of Redis from $` + envRedisPassword + `.`,
		Example: "  quiesce mapping guess --mysql 'reader:secret@tcp(10.0.0.5:3306)/shop' --redis 10.0.0.6:6379 --table orders --key order:1 > orders.yaml",
		Args:    takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if table == "" || key == "" {
				return usage("guess needs --table and --key, such as --table orders --key order:1")
			}
			servers := onceServers{spec: mapping.Spec{Source: onceServer, Target: onceServer, Table: table, Mode: mapping.WriteThrough, Encoding: mapping.JSON}}
			defer func() { _ = servers.close() }() // everything was read
			if err := c.connect(asked, &servers); err != nil {
				return err
			}
			return servers.guess(cmd.Context(), key, c.out)
		},
	}
	asked.addPlaces(cmd)
	cmd.Flags().StringVar(&table, "table", "", "table whose rows are cached")
	cmd.Flags().StringVar(&key, "key", "", "a key that is cached now; its row must be in the table")
	return cmd
}

// attempt is a mapping with which some row would have the key.
type attempt struct {
	spec    mapping.Spec
	guessed forms.Guessed
}

func (p *onceServers) guess(ctx context.Context, key string, out io.Writer) error {
	columns, err := p.source.Columns(ctx, p.spec.Table)
	if err != nil {
		return whyNoTable(p.spec.Table, err)
	}
	held, err := p.readAny(ctx, key)
	if err != nil {
		return whyNoKey(err)
	}
	switch held.Type {
	case mapping.TypeNone:
		return &exitError{exitFailed, fmt.Errorf("Redis has no key %s: name one that is cached now", nameText(key))}
	case mapping.TypeOther:
		return &exitError{exitFailed, fmt.Errorf("the key %s is neither a string nor a hash", nameText(key))}
	}
	p.spec.PrimaryKey = primaryKeyOf(columns)
	if len(p.spec.PrimaryKey) == 0 {
		return &exitError{exitFailed, fmt.Errorf("the table %q has no primary key", p.spec.Table)}
	}
	for _, c := range columns {
		if c.Kind != mapping.KindUnsupported {
			column := mapping.ColumnSpec{Name: c.Name}
			if c.Kind == mapping.KindBinary {
				column.Binary = mapping.BinaryHex
			}
			p.spec.Columns = append(p.spec.Columns, column)
		}
	}
	var best, opaque attempt
	var last error
	for _, template := range templatesFor(key, p.spec.PrimaryKey) {
		tried, err := p.try(ctx, columns, template, key, held)
		switch {
		case errors.Is(err, forms.ErrNoGuess) && opaque.spec.Key == "" && plausibleTemplate.MatchString(template):
			opaque = tried
		case err != nil:
			last = err
		case tried.guessed.Equal() > best.guessed.Equal():
			best = tried
		}
	}
	if best.guessed.Equal() == 0 && opaque.spec.Key != "" {
		writeKeyGuess(out, key, opaque.spec, held)
		return nil
	}
	if best.guessed.Equal() == 0 {
		if last == nil {
			last = errors.New("no part of it is the primary key of a row whose values are cached there")
		}
		return &exitError{exitFailed, fmt.Errorf("nothing can be guessed from the key %s: %w", nameText(key), last)}
	}
	writeGuess(out, key, columns, best)
	return nil
}

// readAny reads a key of any type.
func (p *onceServers) readAny(ctx context.Context, key string) (held mapping.Actual, err error) {
	for _, kind := range []string{mapping.TypeString, mapping.TypeHash} {
		read, err := p.target.Read(ctx, []rediscache.KeyRequest{{Key: key, Type: kind}})
		if err != nil {
			return held, err
		}
		if held = read[0]; held.Type == kind || held.Type == mapping.TypeNone {
			break
		}
	}
	return held, nil
}

func primaryKeyOf(columns []mapping.Column) []string {
	var names []string
	for part := 1; ; part++ {
		at := slices.IndexFunc(columns, func(c mapping.Column) bool { return c.KeyPart == part })
		if at < 0 {
			return names
		}
		names = append(names, columns[at].Name)
	}
}

// keyWords find the parts of a key that may come from a row: those between the usual separators, and shorter ones.
var keyWords = []*regexp.Regexp{regexp.MustCompile(`[^:/|]+`), regexp.MustCompile(`[^:/|_.{}-]+`), regexp.MustCompile(`\d+`)}

// plausibleTemplate matches a template whose columns are words of their own, after a name. Without a value to confirm it, any
// other number in a key may be a part of a hash, or a version as in Django's :1:.
var plausibleTemplate = regexp.MustCompile(`^[^{]*\pL[^{]*[^\pL\d]\{[^{}]+\}($|[^\pL\d])`)

// templatesMost is the largest number of rows that are looked up.
const templatesMost = 20

// templatesFor returns the templates with which a row may have the key. It tries the last words first, and replaces as
// many as the primary key has columns.
func templatesFor(key string, names []string) (templates []string) {
	literal := strings.NewReplacer("{", "{{", "}", "}}")
	for _, words := range keyWords {
		found := words.FindAllStringIndex(key, -1)
		for last := len(found); last >= len(names); last-- {
			var b strings.Builder
			from := 0
			for i, at := range found[last-len(names) : last] {
				b.WriteString(literal.Replace(key[from:at[0]]) + "{" + names[i] + "}")
				from = at[1]
			}
			b.WriteString(literal.Replace(key[from:]))
			if template := b.String(); !slices.Contains(templates, template) && len(templates) < templatesMost {
				templates = append(templates, template)
			}
		}
	}
	return templates
}

// try reads the row that the key would belong to with a template, and compares its columns with the value.
func (p *onceServers) try(ctx context.Context, columns []mapping.Column, template, key string, held mapping.Actual) (a attempt, err error) {
	a.spec = p.spec
	a.spec.Key = template
	m, err := mapping.Compile(a.spec, 1, columns)
	if err != nil { // text keys with a case-insensitive collation require it
		a.spec.Fold = mapping.FoldLower
		folded, again := mapping.Compile(a.spec, 1, columns)
		if again != nil {
			return a, err
		}
		m = folded
	}
	tuple, ok := m.Parse(key)
	if !ok {
		return a, nil
	}
	rows, err := p.source.ReadRows(ctx, m, [][]string{tuple})
	if err != nil {
		return a, err
	}
	row := rows[mapping.EncodeKey(tuple)]
	if row == nil {
		return a, nil
	}
	a.guessed, err = forms.Guess(m, row, held)
	return a, err
}

// writeKeys prints the part of a guessed mapping that removes keys.
func writeKeys(w io.Writer, spec mapping.Spec) {
	fmt.Fprintf(w, "table: %s\nprimary_key: [%s]\nkey: %s\n", text.YAML(spec.Table), yamlList(spec.PrimaryKey), text.YAML(spec.Key))
	if spec.Fold != "" {
		fmt.Fprintf(w, "fold: %s   # the primary key ignores case\n", mapping.FoldBoth)
	}
	fmt.Fprintln(w, "mode: invalidate   # the application fills the keys, and Quiesce only removes them")
}

// writeKeyGuess prints a mapping for a key whose value cannot be read.
func writeKeyGuess(w io.Writer, key string, spec mapping.Spec, held mapping.Actual) {
	fmt.Fprintf(w, "# Guessed from the name of the key %s. Its value (%s) cannot be compared with a row.\n", nameText(key), forms.Format(held))
	fmt.Fprintln(w, "# Make sure that it is a cache, and not a session or a lock. Then pass this file to quiesce cache add -f, or run:")
	fmt.Fprintf(w, "#   quiesce cache adopt %s --key %s\n", plain(text.Shell(spec.Table)), plain(text.Shell(spec.Key)))
	writeKeys(w, spec)
}

func writeGuess(w io.Writer, key string, columns []mapping.Column, a attempt) {
	fmt.Fprintf(w, "# Guessed from the key %s. Correct it, then compare all rows: quiesce reconciliation once -f FILE\n", nameText(key))
	writeKeys(w, a.spec)
	fmt.Fprintf(w, "compare: [%s]\n", text.YAML(a.spec.Key))
	fmt.Fprintf(w, "encoding: %s\n", a.guessed.Encoding)
	fmt.Fprintln(w, "columns:")
	for _, c := range a.guessed.Columns {
		line := "  - {name: " + text.YAML(c.Name)
		for _, option := range []struct{ name, value string }{{"as", c.As}, {"binary", c.Binary}, {"format", c.Format}} {
			if option.value != "" {
				line += ", " + option.name + ": " + text.YAML(option.value)
			}
		}
		if c.String {
			line += ", string: true"
		}
		if secretname.IsColumn(a.spec.Table, c.Name) && !slices.Contains(a.spec.PrimaryKey, c.Name) {
			line += ", mask: true"
		}
		line += "}"
		if slices.Contains(a.guessed.Differing, c.Name) {
			line += "   # differs in this key: stale, or made of something else?"
		}
		fmt.Fprintln(w, line)
	}
	var absent []string
	for _, c := range columns {
		if !slices.ContainsFunc(a.guessed.Columns, func(s mapping.ColumnSpec) bool { return s.Name == c.Name }) {
			absent = append(absent, c.Name)
		}
	}
	for _, note := range []struct {
		text  string
		names []string
	}{{"columns that the value does not have", absent}, {"members that are no column, and are not compared", a.guessed.Unknown}} {
		if len(note.names) > 0 {
			fmt.Fprintf(w, "# %s: %s\n", note.text, plain(strings.Join(note.names, ", ")))
		}
	}
}

func yamlList(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = text.YAML(name)
	}
	return strings.Join(quoted, ", ")
}
