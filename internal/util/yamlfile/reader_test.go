package yamlfile

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

type server struct {
	Addr     string `yaml:"addr"`
	Password string `yaml:"password"`
	TLS      *struct {
		CA string `yaml:"ca"`
	} `yaml:"tls" form:"switch"`
}

type sample struct {
	Text     string            `yaml:"text"`
	LogLevel string            `yaml:"log_level"`
	Count    int               `yaml:"count"`
	On       bool              `yaml:"on"`
	Delay    time.Duration     `yaml:"delay"`
	Hosts    []string          `yaml:"hosts"`
	Servers  map[string]server `yaml:"servers"`
	List     []server          `yaml:"list"`
}

func TestDecode_ReadsWhatWasMeant(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]sample{
		"":                                    {},
		"text: 01234":                         {Text: "01234"},
		"text: 1.10":                          {Text: "1.10"},
		"text: 2024-01-01":                    {Text: "2024-01-01"},
		"text: no":                            {Text: "no"},
		"text: 123456789012345678901234567":   {Text: "123456789012345678901234567"},
		"text: # none\ncount: 1_000":          {Count: 1_000},
		"count: '007'\non: yes":               {Count: 7, On: true},
		"delay: 0":                            {},
		"delay: 1d":                           {Delay: 24 * time.Hour},
		`delay: "1 h"`:                        {Delay: time.Hour},
		"delay: 2 hours 30 min":               {Delay: 150 * time.Minute},
		"hosts: a":                            {Hosts: []string{"a"}},
		"Log-Level: x":                        {LogLevel: "x"},
		"# c\n%YAML 1.2\n---\ntext: a\n---\n": {Text: "a"},
		"text: a\r\ncount: 2\r\n...\r\n":      {Text: "a", Count: 2},
		"{\n\t\"text\": \"a\\/\\ud83d\\ude00\", \"count\": 3, \"on\": true, \"hosts\": [1.10], \"list\": null}": {Text: "a/😀", Count: 3, On: true, Hosts: []string{"1.10"}},
		"servers: {a: &a {addr: x, password: p, tls: false}, b: {addr: y, <<: *a}}":                             {Servers: map[string]server{"a": {Addr: "x", Password: "p"}, "b": {Addr: "y", Password: "p"}}},
	} {
		var got sample
		if _, err := (Reader{Tag: "yaml"}).Decode([]byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, %v; want %+v", text, got, err, want)
		}
	}
}

func TestDecode_NamesLineSettingAndFormButNoValue(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"delay: 30\ncount: s3cret\non: s3cret":             "line 1: delay: must be " + FormDuration + "\nline 2: count: must be " + FormNumber + "\nline 3: on: must be " + FormBool,
		"on: y\nhosts: [a]# s3cret":                        "line 2: found a comment without preceding whitespace: put a value with # in quotes, or write a space before a comment",
		"on: y\nhosts: [t:{id}#s3cret]":                    "line 2: found a comment without preceding whitespace: put a value with # in quotes",
		"delay: 1M":                                        "line 1: delay: must be a duration",
		"delay: 999999w":                                   "line 1: delay: must be a duration",
		"{\n\"log_levle\": \"s3cret\"}":                    "line 2: log_levle: unknown setting; did you mean log_level?",
		"list:\n- colour: s3cret":                          "line 2: list[0].colour: unknown setting; the settings here are addr, password, tls",
		"list: [{password: a,s3cret}]":                     "line 1: list[0]: a value with a comma needs quotes",
		"on: y\nlist:\n- {password: ${env:s3cret}}":        "line 3: password: a value with { needs quotes",
		"on: y\ncount: 1\ntext: [::1]:7400\nhosts: [a]":    "line 3: text: a value with [ needs quotes",
		"list:\n- {addr: !=, password: s3cret}":            "line 2: list[0].addr: a value that begins with ! needs quotes",
		"on: y\ntext: >=\nlog_level: *s3cret":              "line 2: text: a value with > needs quotes\nline 3: log_level: a value with * needs quotes",
		"text: {s3cret}":                                   "line 1: text: must be one value; a text that begins with { or [ needs quotes",
		"hosts: a, s3cret":                                 "line 1: hosts: must be a list, such as [a, b]",
		"list: [s3cret]":                                   "line 1: list[0]: must have settings",
		"servers:\n  a:\n    addr: x\n\tpassword: s3cret":  "line 4: found a tab character that violates indentation: indent with plain spaces",
		"servers:\n  a:\n    addr: x\n   password: s3cret": "line 4: did not find expected key: check the indentation",
		"on: y\ntext: \"C:\\Users\\x\"":                    "put a text with a backslash in single quotes",
		"on: y\ntext: \"C:\\s3cret\"":                      "line 2: found unknown escape character: put a text with a backslash in single quotes",
		"on: y\ntext: s3cret\xe9":                          "line 2: is not UTF-8",
		"text:\u00a0a\non: y":                              "line 1: mapping values are not allowed in this context: write a plain space",
		"{\n// note\n\"on\": true}":                        "line 2: remove this line",
		"servers: {a: &a {<<: *a}}":                        "<< must name other settings",
	} {
		_, err := Reader{Tag: "yaml"}.Decode([]byte(text), new(sample))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: %v\nwant %s", text, err, want)
		}
	}
}

func TestDecode_DoubtfulInputIsAFault(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"text: a\n\n---\ncount: 1":          "line 3: a second document",
		"text: a\n---\ncount: [":            "line 2: a second document",
		"count: 010":                        "line 1: count: would count as 8",
		"count: 1.5":                        "line 1: count: must be a whole number",
		"count: 50.000":                     "line 1: count: would count as 50",
		"text: !=":                          "line 1: text: a value that begins with ! needs quotes",
		"text: >\ncount: 1":                 "line 1: text: a value that begins with > needs quotes",
		"text: #abc":                        "line 1: text: a value that begins with # needs quotes",
		"text: &abc":                        "line 1: text: a value that begins with & needs quotes",
		"text: “abc”":                       "line 1: text: has typographic quotes",
		"hosts: [a, null]":                  "line 1: hosts[1]: is empty",
		"list: [{tls: {enabled: false}}]":   "line 1: list[0].tls.enabled: unknown setting; the settings here are ca",
		"list:\n- tls:\n  addr: a":          "line 2: list[0].tls: is empty: write true or false",
		"list: [{tls: {ca_file: /no.pem}}]": "line 1: list[0].tls.ca_file: unknown setting",
	} {
		if _, err := (Reader{Tag: "yaml"}).Decode([]byte(text), new(sample)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v\nwant %s", text, err, want)
		}
	}
}

func TestDecode_WorkAndErrorsAreBounded(t *testing.T) {
	t.Parallel()
	var unknown, bomb strings.Builder
	bomb.WriteString("list:\n- &a0 {addr: x}\n")
	for i := range 2_000 {
		fmt.Fprintf(&unknown, "key%d: a\n", i)
		if i < 20 {
			fmt.Fprintf(&bomb, "- &a%d {<<: [*a%d, *a%[2]d, *a%[2]d, *a%[2]d]}\n", i+1, i)
		}
	}
	for text, want := range map[string]string{
		strings.Repeat("text: a\n", 2_000): "line 2: text: is already set in line 1: remove one of the two",
		unknown.String():                   "line 20: key19: unknown setting",
		bomb.String():                      "aliases repeat more than",
	} {
		_, err := Reader{Tag: "yaml"}.Decode([]byte(text), new(sample))
		if err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 4_000 {
			t.Errorf("%.300v\nwant %s", err, want)
		}
	}
}

func FuzzDecode_NeverPanics(f *testing.F) {
	for _, seed := range []string{"text: a\n---\nb", `{"list": [{"tls": true}]}`, "servers: {a: &a {<<: *a}}", "- {a: ${b}}\r? x"} {
		f.Add(seed)
	}
	f.Fuzz(func(_ *testing.T, text string) { _, _ = Reader{Tag: "yaml"}.Decode([]byte(text), new(sample)) })
}
