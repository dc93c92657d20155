package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/util/textfile"
	"github.com/quiescehq/quiesce/internal/util/yamlfile"
)

// Values in the configuration file may refer to secrets elsewhere: ${file:PATH} and ${env:NAME} are replaced by the
// content. ${config:dir} is the folder of the file itself, and ${password:NAME} a line of the file passwords in that
// folder. No error contains a secret.

var (
	reference = regexp.MustCompile(`\$\{(file|env|config|password):([^}]*)\}`)
	// shellVariable matches what a shell would replace: ${NAME} anywhere, or $NAME as a whole value or password.
	shellVariable = regexp.MustCompile(`\$\{[A-Za-z_][^}]*\}|(^|:)\$[A-Z][A-Z0-9_]+($|@)`)
)

// inOption escapes the characters of a path that have a meaning in the option of a URL.
var inOption = strings.NewReplacer("%", "%25", "&", "%26")

// parsing is one reading of a configuration file.
type parsing struct {
	getenv    func(string) string
	dir       string         // of the file
	files     []string       // to which it refers
	lines     map[string]int // of the settings
	passwords bool           // the text itself contains one
}

// parse reads the text of a configuration file. Settings that are not in it stay unchanged.
func (c *Config) parse(content []byte, dir string, getenv func(string) string) (p *parsing, err error) {
	p = &parsing{getenv: getenv, dir: dir}
	p.lines, err = yamlfile.Reader{IgnoresNull: true, Tag: "yaml", Text: p.replaceReferences}.Decode(content, c)
	if err != nil {
		return p, err
	}
	c.noteIgnoredOfSources()
	return p, c.resolveTargets(p.lines)
}

// replaceReferences returns a value with the secrets to which it refers.
func (p *parsing) replaceReferences(at yamlfile.Place, written string) (string, error) {
	own := reference.ReplaceAllString(written, "")
	p.passwords = p.passwords || hasPassword(at.Name(), own)
	if shellVariable.MatchString(own) {
		return "", errors.New("a variable in the form of a shell is not replaced: write ${env:NAME}, " +
			"or put a value that really has this form into a file, and write ${file:PATH}")
	}
	var faults []error
	inAccount := len(reference.FindAllString(accountOf(written), -1)) // these come first
	text := reference.ReplaceAllStringFunc(written, func(text string) string {
		part := reference.FindStringSubmatch(text)
		value, err := p.referred(part[1], part[2])
		if value != strings.TrimSpace(value) || strings.Contains(value, "\n") {
			err = fmt.Errorf("%s has several lines, or spaces at an end: remove them, or write the value here in quotes", part[2])
		}
		faults = append(faults, err)
		isAddress := at.Name() == "dsn" || at.Name() == "addr"
		switch {
		case isAddress && len(faults) <= inAccount:
			return address.Escape(value)
		case isAddress && part[1] == "config" && address.IsURL(written):
			return inOption.Replace(value)
		}
		return value
	})
	return text, errors.Join(faults...)
}

// accountOf returns the beginning of a URL up to the end of its account, or "".
func accountOf(written string) string {
	if !address.IsURL(written) {
		return ""
	}
	return written[:max(0, strings.LastIndexByte(written, '@'))]
}

// referred returns the secret to which a reference refers. It is never empty.
func (p *parsing) referred(kind, name string) (string, error) {
	if kind == "config" {
		if name != "dir" {
			return "", errors.New("only ${config:dir} is known, the folder of this file")
		}
		return p.dir, nil
	}
	if kind == "password" {
		return p.readPassword(filepath.Join(p.dir, PasswordsFile), name)
	}
	if kind == "env" {
		if value := p.getenv(name); value != "" {
			return value, nil
		}
		return "", fmt.Errorf("the environment variable %s is not set, or empty", name)
	}
	p.files = append(p.files, name)
	content, err := textfile.Read(name, configBytesMax)
	if err != nil {
		return "", err
	}
	value := strings.TrimRight(string(content), "\r\n")
	if value == "" {
		return "", fmt.Errorf("%s is empty", name)
	}
	return value, nil
}

// PasswordsFile is beside the configuration file, and has lines of the form NAME=PASSWORD.
const PasswordsFile = "passwords"

// shellSyntax matches a password with quotes or a comment, which a shell would remove.
var shellSyntax = regexp.MustCompile(`^".*"$|^'.*'$|\s#`)

// FitsPasswordsFile reports whether a node would read a password from [PasswordsFile] as it is.
func FitsPasswordsFile(password string) bool {
	return password == strings.TrimSpace(password) && !strings.ContainsAny(password, "\r\n") && !shellSyntax.MatchString(password)
}

// readPassword returns the password with a name. Several lines may have that name only if they agree.
func (p *parsing) readPassword(path, name string) (string, error) {
	content, err := textfile.Read(path, configBytesMax)
	if err != nil {
		return "", err
	}

	first, firstLine := "", 0
	for i, line := range textfile.Lines(string(content)) {
		password, found := strings.CutPrefix(line, name+"=")
		switch {
		case !found || password == "" || password == first:
		case shellSyntax.MatchString(password):
			return "", fmt.Errorf("%s has quotes around the password in line %d, or a comment after it: remove them. "+
				"If they belong to the password, put it into a file of its own, and write ${file:PATH}", path, i+1)
		case first == "":
			first, firstLine = password, i+1
		default:
			return "", fmt.Errorf("%s has %s in lines %d and %d; delete the outdated line", path, name, firstLine, i+1)
		}
	}

	if first == "" {
		return "", fmt.Errorf("%s has no line of the form %s=PASSWORD", path, name)
	}
	return first, nil
}

// follow makes new connections use the accounts to which the references refer at that time. If a reference is invalid
// then, they use the account from the start.
func (c *Config) follow(content []byte, dir string, getenv func(string) string) {
	now := func() Config {
		var now Config
		if _, err := now.parse(content, dir, getenv); err != nil {
			return *c
		}
		return now
	}
	for name, s := range c.Sources {
		s.now = func() SourceConfig { return now().Sources[name] }
		c.Sources[name] = s
	}
	for name, t := range c.Targets {
		t.now = func() TargetConfig { return now().Targets[name] }
		c.Targets[name] = t
	}
}

// hasPassword reports whether the value of a setting contains a password.
func hasPassword(setting, value string) bool {
	switch setting {
	case "dsn", "addr":
		if parsed, err := address.ParseMySQL(value); err == nil && address.IsURL(value) {
			return parsed.Password != ""
		}
		if parsed, err := address.ParseRedis(value, ""); setting == "addr" {
			return err == nil && parsed.Password != ""
		}
		_, password, _ := strings.Cut(value[:max(0, strings.LastIndex(value, "@"))], ":")
		return password != ""
	case "password", "sentinel_password", "secret":
		return value != ""
	}
	return false
}
