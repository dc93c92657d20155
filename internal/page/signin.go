package page

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
)

const (
	nodeBase    = "/ui/"
	historyPath = nodeBase + "history"
	sessionMax  = 12 * time.Hour
	sessionsMax = 1_000
)

// Node describes the node that serves a page.
type Node struct {
	API     http.Handler // all of its HTTP port
	History *History
	Trusted bool // all connections have TLS with a certificate that browsers can check, so that it may ask them for a token
}

// OnNode returns the page below /ui/. A viewer who has not signed in is a caller without a token.
func OnNode(n Node) *Page {
	p := &Page{base: nodeBase}
	// Without a path, the cookie is for the folder of the form, wherever a proxy has put that.
	p.sessions.cookie = http.Cookie{Name: "__Secure-quiesce", Secure: true}
	d := nodeDoor{n, p}
	p.door = d
	mux := p.routes()
	mux.HandleFunc("GET "+strings.TrimSuffix(nodeBase, "/"), func(w http.ResponseWriter, _ *http.Request) { redirect(w, "."+nodeBase) })
	mux.HandleFunc("GET "+historyPath, d.history)
	mux.HandleFunc("GET "+nodeBase+"sign-in", func(w http.ResponseWriter, r *http.Request) { write(w, p.signInView("", r.FormValue("next"))) })
	mux.HandleFunc("POST "+nodeBase+"sign-in", d.signIn)
	mux.HandleFunc("POST "+nodeBase+"sign-out", func(w http.ResponseWriter, r *http.Request) {
		p.sessions.end(w, r)
		redirect(w, "./")
	})
	return p
}

type nodeDoor struct {
	Node
	page *Page
}

func (d nodeDoor) caller(r *http.Request) Call {
	authorization, found := d.page.sessions.find(r)
	if !found {
		authorization = r.Header.Get("Authorization")
	}
	return inProcess(d.API, r.Host, authorization)
}

func (d nodeDoor) takesToken() bool { return d.Trusted }

func (d nodeDoor) signIn(w http.ResponseWriter, r *http.Request) {
	next := r.PostFormValue("next")
	if !d.takesToken() {
		write(w, d.page.signInView("This node does not accept tokens from a browser.", next))
		return
	}
	t, err := token.Parse(strings.TrimSpace(r.PostFormValue("token")))
	if err != nil {
		write(w, d.page.signInView(err.Error(), next))
		return
	}
	rd := reader{ctx: r.Context(), call: inProcess(d.API, r.Host, t.Header())}
	if err := rd.send(http.MethodGet, "/", nil, nil); err != nil {
		write(w, d.page.signInView(words(err), next))
		return
	}
	d.page.sessions.begin(w, t.Header())

	// Anybody can write a link, so it leads only to a screen. The overview has no name in its address.
	if name, _, _ := strings.Cut(next, "?"); screens[name].read == nil || name == "overview" {
		next = ""
	}
	redirect(w, "./"+next)
}

// history gives the samples to callers that may read the audit log, which needs the right to read all names.
func (d nodeDoor) history(w http.ResponseWriter, r *http.Request) {
	rd := reader{ctx: r.Context(), call: d.caller(r)}
	if err := rd.send(http.MethodGet, link("/v1/audit", "limit", "1", "consistency", api.Stale), nil, nil); err != nil {
		w.Header().Set("Content-Type", api.ContentProblem)
		w.WriteHeader(statusOf(err))
		_ = json.NewEncoder(w).Encode(err) // the caller may have left
		return
	}
	w.Header().Set("Content-Type", api.ContentJSON)
	_ = json.NewEncoder(w).Encode(d.History.hour(time.Now()))
}

// OnLoopback returns a page for the listener at host, which calls the cluster with the rights of call, and the link
// that lets one browser in, once. The page's base is random, because browsers send a cookie to all ports of a host:
// another server on this machine would have to know the path to get it.
func OnLoopback(host string, call Call) (p *Page, entry string) {
	p = &Page{base: "/" + strings.ToLower(rand.Text()) + "/"}
	p.sessions.cookie = http.Cookie{Name: "quiesce", Path: p.base}
	p.door = loopbackDoor{call, p}
	secret := rand.Text()
	var used atomic.Bool
	p.routes().HandleFunc("GET "+p.base+"enter", func(w http.ResponseWriter, r *http.Request) {
		if subtle.ConstantTimeCompare([]byte(r.URL.Query().Get("secret")), []byte(secret)) == 1 && r.Method == http.MethodGet && used.CompareAndSwap(false, true) {
			p.sessions.begin(w, "")
		}
		redirect(w, "./")
	})
	inner := p.handler
	p.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != host || !strings.HasPrefix(r.URL.Path, p.base) {
			http.Error(w, "open the link that quiesce ui has printed", http.StatusForbidden)
			return
		}
		inner.ServeHTTP(w, r)
	})
	return p, "http://" + host + p.base + "enter?secret=" + secret
}

type loopbackDoor struct {
	call Call
	page *Page
}

func (d loopbackDoor) caller(r *http.Request) Call {
	if _, found := d.page.sessions.find(r); !found {
		return nil
	}
	return d.call
}

func (loopbackDoor) takesToken() bool { return false }

func (p *Page) signInView(problem, next string) view {
	v := view{Screen: "sign-in", Title: "Sign in", Address: next, Data: data{"Form": p.door.takesToken()}, status: http.StatusUnauthorized}
	if problem != "" {
		v.Problems = []string{problem}
	}
	return v
}

// sessions has the browsers that have signed in. Their cookies are random, so that no token is stored in a browser.
type sessions struct {
	cookie http.Cookie // without a value

	mu   sync.Mutex
	open map[[sha256.Size]byte]session // by the hash of the cookie
}

type session struct {
	authorization string
	ends          time.Time
}

// begin ends the oldest session if there are too many.
func (s *sessions) begin(w http.ResponseWriter, authorization string) {
	c := s.cookie
	c.Value, c.HttpOnly, c.SameSite = rand.Text(), true, http.SameSiteStrictMode
	http.SetCookie(w, &c)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[[sha256.Size]byte]session{}
	}
	ends := time.Now().Add(sessionMax)
	if len(s.open) >= sessionsMax {
		var oldest [sha256.Size]byte
		first := ends
		for key, x := range s.open {
			if !x.ends.After(first) {
				oldest, first = key, x.ends
			}
		}
		delete(s.open, oldest)
	}
	s.open[sha256.Sum256([]byte(c.Value))] = session{authorization, ends}
}

func (s *sessions) find(r *http.Request) (authorization string, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range r.CookiesNamed(s.cookie.Name) {
		if x := s.open[sha256.Sum256([]byte(c.Value))]; time.Now().Before(x.ends) {
			return x.authorization, true
		}
	}
	return "", false
}

func (s *sessions) end(w http.ResponseWriter, r *http.Request) {
	gone := s.cookie
	gone.MaxAge = -1
	http.SetCookie(w, &gone)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range r.CookiesNamed(s.cookie.Name) {
		delete(s.open, sha256.Sum256([]byte(c.Value)))
	}
}
