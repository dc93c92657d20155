package node

import (
	"net/http"

	"github.com/quiescehq/quiesce/internal/page"
)

// page returns the web page. It asks for tokens only if every connection has TLS with a certificate that browsers can
// check.
func (n *Node) page() http.Handler {
	return page.OnNode(page.Node{
		API:     http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { n.edge.Handler().ServeHTTP(w, r) }), // edge is made later
		History: &n.history,
		Trusted: n.security.own != nil && !n.security.open(),
	})
}

func (n *Node) reading() (r page.Reading) {
	r.Revision, r.LagMs = n.edge.Progress()
	r.LagMs = max(r.LagMs, unreadMs(n.present.Captures()))
	commits, _ := n.replica.Timings()
	r.Commits, r.CommitSeconds, _ = commits.Seconds()
	return r
}
