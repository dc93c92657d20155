package address

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// parts are those of a URL, with escapes resolved.
type parts struct {
	user, password string
	hasColon       bool // between user and password
	hosts          string
	path           string
	options        []Option
	fragment       string
}

// Option is one option of an address, with its name as it was written.
type Option struct{ Name, Value string }

// key returns the name by which an option is known.
func (o Option) key() string { return folded(o.Name) }

// folded returns a word in the one spelling in which ssl-mode, ssl_mode and sslMode are the same.
func folded(word string) string {
	return strings.ToLower(strings.NewReplacer("-", "", "_", "", " ", "").Replace(word))
}

// hostsAndOptions matches the beginning of a URL without an account, in which an @ belongs to an option.
var hostsAndOptions = regexp.MustCompile(`^([\w.-]+|\[[\w:.%]+\])(:\d+)?(/[^?@]*)?\?\w[\w.-]*=`)

// split splits what follows the scheme. People leave @, /, ? and # in passwords unescaped, so the account ends at the
// last @ that a host can follow.
func split(text string, unescape func(string) string) (p parts) {
	if at := endOfAccount(text); at >= 0 {
		p.user, p.password, p.hasColon = strings.Cut(text[:at], ":")
		p.user, p.password, text = unescape(p.user), unescape(p.password), text[at+1:]
	}
	text, query, _ := strings.Cut(text, "?")
	text, p.fragment, _ = strings.Cut(text, "#")
	for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' }) {
		name, value, _ := strings.Cut(pair, "=")
		p.options = append(p.options, Option{unescape(name), unescape(value)})
	}
	afterSocket := strings.LastIndexByte(text, ')') + 1 // unix(/path) has slashes
	rest, path, _ := strings.Cut(text[afterSocket:], "/")
	p.hosts, p.path = text[:afterSocket]+rest, unescape(path)
	return p
}

func endOfAccount(text string) int {
	if hostsAndOptions.MatchString(text) {
		return -1
	}
	last := strings.LastIndexByte(text, '@')
	for at := last; at >= 0; at = strings.LastIndexByte(text[:at], '@') {
		if hostsAndOptions.MatchString(text[at+1:]) {
			return at
		}
	}
	return last
}

// unescaped resolves %XX. A text with a % that begins no escape was not escaped at all, and stays as it is.
func unescaped(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

func literal(text string) string { return text }

// Escape returns a user name or password as it must be written in a URL.
func Escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

// pairs reads options of the form a=1;b=2.
func pairs(text, separator string) (options []Option) {
	for pair := range strings.SplitSeq(text, separator) {
		if name, value, _ := strings.Cut(pair, "="); strings.TrimSpace(name) != "" {
			options = append(options, Option{strings.TrimSpace(name), strings.TrimSpace(value)})
		}
	}
	return options
}

var (
	hostName = regexp.MustCompile(`^([\w.-]+|[0-9a-fA-F:.]+(%\w+)?)$`)

	errHost = errors.New("its host or port cannot be read; if the password has special characters, write them as %40, %2F, %3F and %23")
)

// withPort returns host:port. A missing host is localhost.
func withPort(text, usual string) (string, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = strings.Trim(text, "[]"), ""
		if strings.Count(host, ":") == 1 {
			return "", errHost
		}
	}
	host, port = cmp.Or(host, "localhost"), cmp.Or(port, usual)
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || !hostName.MatchString(host) {
		return "", errHost
	}
	return net.JoinHostPort(host, port), nil
}

// Local reports whether host:port means this machine only.
func Local(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// unquoted removes the spaces and quotes that come with a value from a .env file.
func unquoted(text string) string {
	text = strings.TrimSpace(text)
	if len(text) > 1 && text[0] == text[len(text)-1] && strings.ContainsAny(text[:1], `"'`) {
		return text[1 : len(text)-1]
	}
	return text
}

// IgnoredNote says that some options of an address have no effect.
func IgnoredNote(setting string, ignored []string) string {
	return setting + " has options that only concern an application's driver, and are ignored: " + strings.Join(ignored, ", ")
}
