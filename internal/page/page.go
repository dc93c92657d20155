package page

import (
	"bytes"
	"embed"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/explain"
)

const (
	policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

	formBytesMax = 16 << 10
	formReadMax  = 10 * time.Second
	refreshEvery = time.Second
	sendMax      = 10 * time.Second // for one update
	restFactor   = 10               // a screen that is expensive to read is read less often
	restMax      = 5 * time.Second
	doneShownFor = 10 * time.Second
	streamsMax   = 256
)

//go:embed templates static
var files embed.FS

// Page is an http.Handler for the paths below its base.
type Page struct {
	base     string // begins and ends with a slash
	handler  http.Handler
	door     door
	sessions sessions
	streams  atomic.Int64
}

// door is a way to sign in.
type door interface {
	// caller returns the API with the viewer's rights, or nil if the viewer has to sign in.
	caller(r *http.Request) Call
	// takesToken reports whether the viewer may sign in by a form.
	takesToken() bool
}

// routes returns the router of p, to which a door adds its own paths.
func (p *Page) routes() *http.ServeMux {
	mux := http.NewServeMux()
	for name, s := range screens {
		path := name
		if name == "overview" {
			path = "{$}"
		}
		mux.HandleFunc("GET "+p.base+path, func(w http.ResponseWriter, r *http.Request) { p.show(w, r, name, s) })
	}
	for _, name := range []string{"page.css", "page.js", "icon.svg"} {
		mux.HandleFunc("GET "+p.base+name, func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, files, "static/"+name) })
	}
	mux.HandleFunc("POST "+p.base+"do", p.act)
	mux.HandleFunc("POST "+p.base+"plan", p.addCache)
	mux.HandleFunc("POST "+p.base+"remove", p.removeCache)
	p.handler = http.NewCrossOriginProtection().Handler(mux)
	return mux
}

// ServeHTTP refuses forms from other sites, and sets the content security policy for every answer.
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	if r.ContentLength != 0 {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(formReadMax)) // recorders have no deadline
		r.Body = http.MaxBytesReader(w, r.Body, formBytesMax)
	}
	p.handler.ServeHTTP(w, r)
}

// view is what a template gets.
type view struct {
	Screen, Section, Title string
	Address                string // to which a sign-in returns
	Query                  url.Values
	Cluster                *api.Cluster // only for the overview, and if Stale
	Why                    api.Why      // of the cluster
	Node                   string       // that answers
	Stale, Live            bool
	SignedIn, MaySignIn    bool
	Done                   string // result of the last action
	Problems               []string
	Data                   data
	status                 int
	permissions            permissions
}

type data = map[string]any

// look reads all that a screen shows.
func (p *Page) look(r *http.Request, name string, s screen, kept memory) view {
	call := p.door.caller(r)
	if call == nil {
		return p.signInView("", "")
	}
	rd := &reader{ctx: r.Context(), call: call, query: r.URL.Query(), memory: kept}
	v := view{Screen: name, Section: s.section, Title: s.title, Query: rd.query, Done: actions[rd.query.Get("done")].done, status: http.StatusOK}
	if s.subject != "" {
		v.Title += " " + rd.query.Get(s.subject)
	}
	query := r.URL.Query()
	query.Del("done")
	v.Address = name + "?" + query.Encode()
	authorization, _ := p.sessions.find(r)
	v.SignedIn = authorization != ""
	v.MaySignIn = p.door.takesToken() && !v.SignedIn
	var about api.About
	if err := rd.send(http.MethodGet, "/", nil, &about); err != nil {
		return p.refused(v, err)
	}
	rights, _ := access.ParseAll(about.Rights) // those of a newer node leave the decision to the API
	v.Node, v.permissions, rd.permissions = about.Node, permissions(rights), permissions(rights)
	// The state of the cluster makes every node compute a digest, so it is read only where it is shown.
	readCluster := func() error {
		v.Cluster = &api.Cluster{}
		err := rd.send(http.MethodGet, link("/v1/cluster", "consistency", api.Stale), nil, v.Cluster)
		v.Why, rd.stale = explain.Cluster(*v.Cluster), rd.stale || v.Cluster.Leader == ""
		return err
	}
	if name == "overview" {
		if err := readCluster(); err != nil {
			return p.refused(v, err)
		}
	}
	v.Data = s.read(rd)
	if rd.stale && v.Cluster == nil {
		if err := readCluster(); err != nil {
			return p.refused(v, err)
		}
	}
	v.Stale, v.Live, v.Problems = rd.stale, !rd.still, rd.problems
	return v
}

// refused returns what a viewer sees instead of v if the node does not know it, or does not answer.
func (p *Page) refused(v view, err error) view {
	v.status = statusOf(err)
	switch {
	case v.MaySignIn && (v.status == http.StatusUnauthorized || v.status == http.StatusMisdirectedRequest): // with a token, any host name will do
		return p.signInView("", v.Address)
	case v.status == http.StatusUnauthorized:
		return p.signInView(words(err), v.Address)
	}
	v.Screen, v.Problems, v.Data, v.Live = "refused", []string{words(err)}, nil, v.status >= http.StatusInternalServerError
	return v
}

func (p *Page) show(w http.ResponseWriter, r *http.Request, name string, s screen) {
	if r.Method == http.MethodGet && r.Header.Get("Accept") == "text/event-stream" {
		p.follow(w, r, name, s)
		return
	}
	write(w, p.look(r, name, s, nil))
}

func write(w http.ResponseWriter, v view) {
	html, err := render("document", v)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(v.status)
	_, _ = w.Write(html) // the viewer may have left
}

// redirect sends the viewer to an address relative to the request's. http.Redirect would make it absolute, which is wrong
// behind a proxy that adds a prefix.
func redirect(w http.ResponseWriter, to string) {
	w.Header().Set("Location", to)
	w.WriteHeader(http.StatusSeeOther)
}

// follow sends the screen whenever it has changed, and otherwise an empty event as a sign of life. Each rendering calls
// the API anew, so a token that ends or loses a right has lost it in the stream, too.
func (p *Page) follow(w http.ResponseWriter, r *http.Request, name string, s screen) {
	defer p.streams.Add(-1)
	if p.streams.Add(1) > streamsMax {
		http.Error(w, fmt.Sprintf("%d pages are live here already; close some, or use another node", streamsMax), http.StatusServiceUnavailable)
		return
	}

	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no")
	out := http.NewResponseController(w)

	var last []byte
	kept := memory{}
	for began := time.Now(); ; {
		looked := time.Now()
		v := p.look(r, name, s, kept)
		rest := refreshEvery
		if !v.Stale { // otherwise the time went into waiting for a leader
			rest = min(max(rest, restFactor*time.Since(looked)), restMax)
		}

		if time.Since(began) > doneShownFor {
			v.Done = ""
		}
		html, err := render("body", v)
		if err != nil || r.Context().Err() != nil {
			return
		}

		event := []byte(`""`)
		if !bytes.Equal(html, last) {
			var line bytes.Buffer
			encoder := json.NewEncoder(&line)
			encoder.SetEscapeHTML(false)
			_ = encoder.Encode(string(html)) // a string always encodes
			event, last = bytes.TrimSpace(line.Bytes()), html
		}
		_ = out.SetWriteDeadline(time.Now().Add(sendMax))
		if _, err := fmt.Fprintf(w, "data: %s\n\n", event); err != nil || out.Flush() != nil || !v.Live {
			return
		}

		select {
		case <-r.Context().Done():
			return
		case <-time.After(rest):
		}
	}
}
