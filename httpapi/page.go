package httpapi

import (
	"context"
	"net/http"
	"strings"
)

const pagePath = "/ui"

// servePage passes a request below /ui to the web page, and reports whether it was one. The middleware is not for the
// page, which takes forms and cookies; the calls that the page makes pass through it.
func (s *Server) servePage(w http.ResponseWriter, r *http.Request) bool {
	if s.cfg.Page != nil && r.URL.Path == "/" && opensAPage(r) {
		w.Header().Set("Location", "."+pagePath+"/") // relative, so that it works behind a proxy that adds a prefix
		w.Header().Set("Cache-Control", "no-store")
		w.WriteHeader(http.StatusSeeOther)
		return true
	}
	isForPage := r.URL.Path == pagePath || strings.HasPrefix(r.URL.Path, pagePath+"/")
	if s.cfg.Page == nil || !isForPage {
		return false
	}

	ctx, cancel := context.WithCancel(r.Context())
	ended := make(chan struct{})
	go func() { // a live page would keep a node that stops waiting
		defer close(ended)
		select {
		case <-s.draining:
			if r.Header.Get("Accept") == "text/event-stream" {
				cancel()
			}
		case <-ctx.Done():
		}
	}()
	defer func() { cancel(); <-ended }()

	s.cfg.Page.ServeHTTP(w, r.WithContext(ctx))
	return true
}

// opensAPage reports whether a browser navigates to an address. Some HTTP libraries accept text/html by default, but only
// browsers ask for XHTML.
func opensAPage(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), "application/xhtml+xml")
}

// Progress returns the revision of this node's state, and the age of its oldest pending event.
func (s *Server) Progress() (revision, lagMs uint64) {
	s.view(func(v view) { revision, lagMs = v.Revision(), s.statsOf(v).LagMs })
	return revision, lagMs
}
