package config

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Values in the configuration file may refer to secrets elsewhere: ${file:PATH} and ${env:NAME} are replaced by the
// content. No error contains a secret.

var reference = regexp.MustCompile(`\$\{(file|env):([^}]*)\}`)

// parse reads the text of a configuration file. Settings that are not in it stay unchanged.
func (c *Config) parse(content []byte, getenv func(string) string) error {
	var document yaml.Node
	if err := yaml.Unmarshal(content, &document); err != nil {
		return errors.New(withoutValues(err.Error()))
	}
	if err := unknownSettings(content); err != nil {
		return err
	}
	if err := replaceReferences(&document, "", getenv); err != nil {
		return err
	}
	if err := document.Decode(c); err != nil {
		return errors.New(withoutValues(err.Error()))
	}
	return nil
}

// unknownSettings returns an error for unknown settings. It decodes the text separately, because only a decoder that
// reads texts can refuse them.
func unknownSettings(content []byte) error {
	strict := yaml.NewDecoder(bytes.NewReader(content))
	strict.KnownFields(true)
	wrong, ok := errors.AsType[*yaml.TypeError](strict.Decode(new(Config)))
	if !ok {
		return nil
	}
	var unknown []error
	for _, text := range wrong.Errors {
		text, _, ok := strings.Cut(text, " not found in type ")
		line, field, _ := strings.Cut(text, ": field ")
		switch {
		case !ok:
		case bytes.Contains(content, []byte(field+":")):
			unknown = append(unknown, fmt.Errorf("%s: %s is no setting, see docs/configuration.md", line, field))
		default: // the word may be a part of a password
			unknown = append(unknown, fmt.Errorf("%s: a value with a comma needs quotes", line))
		}
	}
	return errors.Join(unknown...)
}

var quotedValue = regexp.MustCompile("(?s)`.*`|anchor '[^']*'")

// withoutValues removes the values that the decoder quotes, because they may be parts of a password.
func withoutValues(message string) string { return quotedValue.ReplaceAllString(message, "…") }

// replaceReferences replaces the references in all values below a node. setting is the name for errors.
func replaceReferences(n *yaml.Node, setting string, getenv func(string) string) error {
	var faults []error
	switch n.Kind {
	case yaml.DocumentNode:
		return replaceReferences(n.Content[0], setting, getenv)
	case yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			faults = append(faults, replaceReferences(n.Content[i+1], strings.TrimPrefix(setting+"."+n.Content[i].Value, "."), getenv))
		}
	case yaml.SequenceNode:
		for i, item := range n.Content {
			faults = append(faults, replaceReferences(item, fmt.Sprintf("%s[%d]", setting, i), getenv))
		}
	case yaml.ScalarNode:
		if !reference.MatchString(n.Value) {
			return nil
		}
		n.Value = reference.ReplaceAllStringFunc(n.Value, func(text string) string {
			part := reference.FindStringSubmatch(text)
			value, err := referred(part[1], part[2], getenv)
			if err != nil {
				faults = append(faults, fmt.Errorf("%s: %w", setting, err))
			}
			return value
		})
		n.Tag, n.Style = "", 0
		if tag := n.ShortTag(); tag != "!!int" && tag != "!!bool" { // a password may be the word null
			n.Tag = "!!str"
		}
	}
	return errors.Join(faults...)
}

// referred returns the secret to which a reference refers. It is never empty.
func referred(kind, name string, getenv func(string) string) (string, error) {
	if kind == "env" {
		if value := getenv(name); value != "" {
			return value, nil
		}
		return "", fmt.Errorf("the environment variable %s is not set, or empty", name)
	}
	content, err := os.ReadFile(name)
	if err != nil {
		return "", err
	}
	value := strings.TrimRight(string(content), "\r\n")
	if value == "" {
		return "", fmt.Errorf("%s is empty", name)
	}
	return value, nil
}

// follow makes new connections use the accounts to which the references refer at that time. If a reference is invalid
// then, they use the account from the start.
func (c *Config) follow(content []byte, getenv func(string) string) {
	now := func() Config {
		var now Config
		if now.parse(content, getenv) != nil {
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

// hasPasswords reports whether the text itself contains a password.
func hasPasswords(content []byte) bool {
	var written Config
	_ = yaml.Unmarshal(content, &written) // values that are no text yet do not matter here
	var secrets []string
	for _, s := range written.Sources {
		for _, dsn := range []string{s.DSN, s.Watch.DSN, s.Outbox.DSN, s.Binlog.DSN} {
			account := dsn[:max(0, strings.LastIndex(dsn, "@"))]
			_, password, _ := strings.Cut(reference.ReplaceAllString(account, ""), ":")
			secrets = append(secrets, password)
		}
	}
	for _, t := range written.Targets {
		secrets = append(secrets, t.Password, t.SentinelPassword)
	}
	for _, w := range written.Webhooks {
		secrets = append(secrets, w.Secret)
	}
	return reference.ReplaceAllString(strings.Join(secrets, ""), "") != ""
}
