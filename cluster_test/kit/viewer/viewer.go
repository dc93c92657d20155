// Package viewer reads the web page of a node as a browser without scripts does.
package viewer

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// Viewer keeps its cookies between requests.
type Viewer struct {
	T    *testing.T
	Base string // the URL of the page
	HTTP *http.Client
}

// New returns a viewer of the page at a URL. Nil roots are those of the system.
func New(t *testing.T, base string, roots *x509.CertPool) Viewer {
	jar, _ := cookiejar.New(nil)
	return Viewer{t, base, &http.Client{Jar: jar, Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}}}
}

// Open sends a form, or a GET without one. header has names and values.
func (v Viewer) Open(path, form string, header ...string) *http.Response {
	v.T.Helper()
	method := http.MethodGet
	if form != "" {
		method = http.MethodPost
	}
	r, err := http.NewRequestWithContext(v.T.Context(), method, v.Base+path, strings.NewReader(form))
	if err != nil {
		v.T.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	r.Host = r.Header.Get("Host")
	answer, err := v.HTTP.Do(r)
	if err != nil {
		v.T.Fatal(err)
	}
	v.T.Cleanup(func() { _ = answer.Body.Close() })
	return answer
}

// Sees checks the status and texts of an answer, and returns its body. A text after "!" must be absent.
func (v Viewer) Sees(answer *http.Response, status int, texts ...string) string {
	v.T.Helper()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != status {
		v.T.Fatalf("%s: status %d, want %d (%v): %s", answer.Request.URL, answer.StatusCode, status, err, body)
	}
	if policy := answer.Header.Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
		v.T.Errorf("%s has the policy %q", answer.Request.URL, policy)
	}
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(string(body), text) == absent {
			v.T.Errorf("%s: %q should be there: %v\n%s", answer.Request.URL, text, !absent, body)
		}
	}
	return string(body)
}

// Await opens a path until it shows a text.
func (v Viewer) Await(path, text string) {
	v.T.Helper()
	harness.Eventually(v.T, time.Minute, text, func() error {
		if page := v.Sees(v.Open(path, ""), 200); !strings.Contains(page, text) {
			return fmt.Errorf("the page is %s", page)
		}
		return nil
	})
}
