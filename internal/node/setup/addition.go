package setup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/util/textfile"
)

// The names that the first servers of a folder get.
const (
	MainSource = "main"
	MainTarget = "cache"
)

// fileBytesMax is the size up to which a node reads its configuration and its passwords.
const fileBytesMax = 1 << 20

// passwordMark stands for a password while a URL is written. It needs no escape.
const passwordMark = "PASSWORD-IN-ITS-OWN-FILE"

// Addition is a source or a target, as a configuration file has it.
type Addition struct {
	section      string // sources or targets
	text         string // its name and its settings, without indentation
	passwordName string
	passwords    map[string]string // by their names in the file of passwords; they may be empty
	copies       []Copy
}

// SourceAddition returns the settings of a source with one account.
func SourceAddition(name string, server address.MySQL, capture Capture) Addition {
	a := Addition{section: "sources", passwordName: "mysql." + name}
	a.passwords = map[string]string{a.passwordName: server.Password}
	server.Password = passwordMark
	server.Encryption = a.referToCopies(server.Encryption)

	dsn := fmt.Sprintf("dsn: %q\n", a.withReference(server.URL()))
	a.text = fmt.Sprintf("%q:\n  %s", name, dsn)
	if !capture.Triggers {
		a.text += "  binlog:\n    " + dsn
	}
	if capture.hasOutbox() {
		a.text += "  outbox:\n    " + dsn
	}
	a.text += "  watch:\n    kill: never # the account may not end other accounts' transactions\n"
	return a
}

// TargetAddition returns the settings of a target.
func TargetAddition(name string, server address.Redis) Addition {
	a := Addition{section: "targets", passwordName: "redis." + name}
	a.passwords = map[string]string{a.passwordName: server.Password}
	if server.Password != "" {
		server.Password = passwordMark
	}

	sentinelSetting := ""
	if server.SentinelPassword != "" {
		a.passwords["sentinel."+name] = server.SentinelPassword
		sentinelSetting = fmt.Sprintf("  sentinel_password: %q\n", "${password:sentinel."+name+"}")
		server.SentinelPassword = ""
	}

	server.Encryption = a.referToCopies(server.Encryption)
	a.text = fmt.Sprintf("%q:\n  addr: %q\n", name, a.withReference(server.URL())) + sentinelSetting
	return a
}

func (a Addition) withReference(url string) string {
	url = strings.ReplaceAll(url, dirMark, "${config:dir}")
	return strings.Replace(url, passwordMark, "${password:"+a.passwordName+"}", 1)
}

func (a Addition) indented(by string) (text string) {
	for line := range strings.Lines(a.text) {
		text += by + line
	}
	return text
}

// storeBeside writes into a folder what the server's settings refer to. service means that the folder is for the systemd unit.
func (a Addition) storeBeside(dir string, service bool) error {
	for _, name := range slices.Sorted(maps.Keys(a.passwords)) {
		if err := storePassword(dir, name, a.passwords[name]); err != nil {
			return err
		}
	}
	return a.storeCopies(dir, service)
}

// CheckPassword refuses a password that a node would not read back from its file of passwords.
func CheckPassword(password string) error {
	if config.FitsPasswordsFile(password) {
		return nil
	}
	return errors.New("the file " + config.PasswordsFile + " cannot hold a password with quotes around it, a space at an end or before #, " +
		"or a line break; if those belong to the password, give Quiesce an account with another one, or write the configuration by hand")
}

// storePassword writes a password into the file of a folder, in place of any other with its name.
func storePassword(dir, name, password string) error {
	if password == "" {
		return nil
	}
	if err := CheckPassword(password); err != nil {
		return err
	}

	path := filepath.Join(dir, config.PasswordsFile)
	content, err := textfile.Read(path, fileBytesMax)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	lines := strings.FieldsFunc(string(content), func(r rune) bool { return r == '\n' })
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, name+"=") })
	return replace(path, strings.Join(append(lines, name+"="+password), "\n")+"\n")
}

// AddTo adds the server to a configuration file, whose other lines stay as they are. It changes the file only if check accepts a
// copy of the result. service means that the file is for the systemd unit.
func (a Addition) AddTo(path string, service bool, check func(path string) error) error {
	content, err := textfile.Read(path, fileBytesMax)
	if err != nil {
		return err
	}

	if err := a.storeBeside(filepath.Dir(path), service); err != nil {
		return err
	}

	err = replaceIfValid(path, a.insertedInto(string(content)), check)
	if errors.Is(err, errWouldBeInvalid) {
		return fmt.Errorf("%w. Add this to its %s yourself: %s", err, a.section, a.text)
	}
	return err
}

var errWouldBeInvalid = errors.New("it would be invalid afterwards")

// replaceIfValid replaces a configuration file if check accepts a copy with the new text.
func replaceIfValid(path, text string, check func(path string) error) error {
	trial := filepath.Join(filepath.Dir(path), ".new-"+filepath.Base(path))
	defer os.Remove(trial)
	if err := replace(trial, text); err != nil {
		return err
	}
	if err := check(trial); err != nil {
		return fmt.Errorf("%s is not changed, because %w (%w)", path, errWouldBeInvalid, err)
	}
	return replace(path, text)
}

// insertedInto puts the server first in its section, with the indentation of the entries that are there.
func (a Addition) insertedInto(text string) string {
	if changed, isInline := a.insertedInline(text); isInline {
		return changed
	}

	lines := slices.Collect(strings.Lines(strings.TrimSuffix(text, "\n") + "\n"))
	withoutComment := func(line string) string {
		code, _, _ := strings.Cut(line, "#")
		return strings.TrimRight(code, " \t\r\n")
	}

	head := slices.IndexFunc(lines, func(line string) bool { return withoutComment(line) == a.section+":" })
	if head < 0 {
		return strings.Join(lines, "") + a.section + ":\n" + a.indented("  ")
	}

	indentation := "  "
	rest := lines[head+1:]
	if next := slices.IndexFunc(rest, func(line string) bool { return withoutComment(line) != "" }); next >= 0 && rest[next][0] == ' ' {
		indentation = strings.TrimSuffix(rest[next], strings.TrimLeft(rest[next], " "))
	}
	return strings.Join(slices.Insert(lines, head+1, a.indented(indentation)), "")
}

// insertedInline adds the server to a section in flow style, such as targets: {cache: {addr: x}}, or to one that is written as null.
func (a Addition) insertedInline(text string) (changed string, isInline bool) {
	var document yaml.Node
	var server map[string]any
	if yaml.Unmarshal([]byte(text), &document) != nil || len(document.Content) == 0 || yaml.Unmarshal([]byte(a.text), &server) != nil {
		return "", false
	}

	// JSON is flow style too, and keeps a JSON file valid.
	encoded, _ := json.Marshal(server) // it has only texts
	braced, entry := string(encoded), string(encoded[1:len(encoded)-1])

	root := document.Content[0]
	switch section := valueOf(root, a.section); {
	case section == nil && root.Style == yaml.FlowStyle && len(root.Content) > 0:
		return withSetting(text, root, fmt.Sprintf("%q: %s", a.section, braced)), true
	case section == nil:
	case section.Style == yaml.FlowStyle && len(section.Content) > 0:
		return withSetting(text, section, entry), true
	case section.Style == yaml.FlowStyle:
		return inserted(text, section, len("{"), entry), true
	case section.Tag == "!!null" && section.Value != "":
		return replaced(text, section, braced), true
	}
	return "", false
}
