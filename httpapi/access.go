package httpapi

import (
	"cmp"
	"context"
	"crypto/subtle"
	"fmt"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Access control. The leader decides before a command is logged; a node that returns a stale answer decides for that
// answer. The level that an operation requires is in levels. needs and names find the names that it concerns.

// caller is the sender of a request, with its rights.
type caller struct {
	fsm.Caller
	name   string // of the token
	rights access.Rights
}

// everybody is the caller on a node that requires no token.
var everybody = caller{Caller: fsm.Caller{Token: fsm.CallerAnonymous}, name: "anonymous", rights: access.Everything}

// anonymousToken is the name of a token whose rights apply to requests without a token, on nodes that require tokens.
const anonymousToken = "anonymous"

// rule is what a route requires.
type rule struct {
	op    string // id of the operation
	level access.Level
}

// admit identifies the caller of a request. It refuses a caller that does not have the operation's level for any name.
// Names are checked where they are known.
func (s *Server) admit(c *gin.Context) {
	rule := s.rules[c.Request.Method+" "+c.FullPath()]
	level := rule.level
	if c.FullPath() == "" || level == access.None {
		c.Next()
		return
	}
	who, p := s.identify(c.Request)
	name := c.Param("name")
	if wholeOnly[c.FullPath()] {
		name = access.All
	}
	switch {
	case p != nil:
	case name != "":
		p = who.permit(level, name)
	case !who.rights.Any(level):
		p = who.lacksLevel(level)
	}
	if p != nil {
		unknown := p.Code == api.CodeTokenInvalid || p.Code == api.CodeNotApplied
		if leader := s.rep.Leader(); unknown && !leader.Self && leader.HTTPAddr != "" && c.GetHeader(api.HeaderForwarded) == "" {
			s.forward.send(c, leader) // this node may not know a new token yet
			return
		}
		p.write(c)
		return
	}
	w := c.Writer.(*answerWriter)
	w.caller = who
	c.Next()
	if level >= access.Operate && !w.told && w.Status()/100 == 2 {
		s.record(exchange{c}, rule.op)
	}
}

// lacksLevel refuses a caller that has a level for no name. The names of the request are not known yet, so it suggests no command:
// a placeholder would be granted literally, and a star would grant too much.
func (c caller) lacksLevel(l access.Level) *refusal {
	if l == access.Admin {
		return c.lacks(l, access.All)
	}
	return problem(api.CodeForbidden, fmt.Sprintf("token %q has %s; this needs the level %s for the lock, service or cache that it concerns: "+
		"see `quiesce token allow --help`", c.name, cmp.Or(c.rights.String(), "no rights"), l))
}

// wholeOnly has the reads that show everything or nothing.
var wholeOnly = map[string]bool{"/metrics": true, "/v1/audit": true}

// who returns the caller of an admitted request.
func (x exchange) who() caller { return x.gin.Writer.(*answerWriter).caller }

func (s *Server) identify(r *http.Request) (caller, *refusal) {
	header := r.Header.Get("Authorization")
	if header == "" {
		return s.anonymous()
	}
	t, err := token.FromHeader(header)
	if err != nil {
		return caller{}, problem(api.CodeTokenInvalid, err.Error())
	}
	if t.ID == fsm.CallerKey {
		if s.cfg.Access.Administrator == nil || !s.cfg.Access.Administrator(t) {
			return caller{}, problem(api.CodeTokenInvalid, "the cluster key that the token was made from is none of this node's")
		}
		return caller{fsm.Caller{Token: fsm.CallerKey}, "cluster key", access.Everything}, nil
	}
	have, known := s.knownToken(t)
	if !known { // clients take a refusal as final, and only a confirmed leader knows all tokens
		if err := s.rep.Read(r.Context()); err != nil {
			return caller{}, problem(api.CodeNotApplied, "this node does not know the token, and no leader could check it: "+
				"send the request again when a majority of the nodes is running")
		}
		have, known = s.knownToken(t)
	}
	if !known {
		s.noteRefusedToken(r, have.Name)
		return caller{}, problem(api.CodeTokenInvalid, "the cluster does not know this token: it was revoked or renewed, or is of another cluster")
	}
	if hasPreviousSecret(t, have) {
		s.outdated.note(have.Name, false)
	}
	return callerOf(have), nil
}

func (s *Server) knownToken(t token.Token) (have fsm.AccessToken, known bool) {
	s.rep.View(func(st *fsm.State) { have, _ = st.AccessToken(t.ID) })
	hash := t.Hash()
	return have, slices.ContainsFunc(have.Secrets, func(secret fsm.TokenSecret) bool { return subtle.ConstantTimeCompare(secret.Hash, hash[:]) == 1 })
}

// hasPreviousSecret reports whether a valid token will be refused once its renewal is finished.
func hasPreviousSecret(t token.Token, have fsm.AccessToken) bool {
	if len(have.Secrets) < 2 {
		return false
	}
	hash := t.Hash()
	return subtle.ConstantTimeCompare(have.Secrets[len(have.Secrets)-1].Hash, hash[:]) == 0
}

func (s *Server) anonymous() (caller, *refusal) {
	if s.cfg.Access.Open {
		return everybody, nil
	}
	var have fsm.AccessToken
	s.rep.View(func(st *fsm.State) {
		st.AccessTokens(func(t fsm.AccessToken) bool {
			if t.Name == anonymousToken {
				have = t
			}
			return have.ID == 0
		})
	})
	if have.ID == 0 {
		return caller{}, problem(api.CodeTokenNeeded, "send the header Authorization: Bearer TOKEN, or set QUIESCE_TOKEN for the command line "+
			"and the SDK; with the cluster key, `quiesce --key FILE token new NAME` makes a token")
	}
	return callerOf(have), nil
}

func callerOf(t fsm.AccessToken) caller {
	rights, _ := access.ParseAll(t.Rights) // rights from a newer version are ignored
	return caller{fsm.Caller{Token: t.ID, Rights: t.Version, Shares: true}, t.Name, rights}
}

// lacks returns a refusal that names the missing right and how to grant it.
func (c caller) lacks(l access.Level, name string) *refusal {
	missing := access.Right{Level: l, Name: name}
	fix := "quiesce token allow " + text.Shell(c.name) + " " + text.Shell(missing.String())
	return problem(api.CodeForbidden, fmt.Sprintf("token %q has %s; this needs %s: %s", c.name, cmp.Or(c.rights.String(), "no rights"), missing, fix))
}

// permit refuses a caller whose rights do not cover all names at a level.
func (c caller) permit(l access.Level, names ...string) *refusal {
	for _, name := range names {
		if !c.rights.Cover(l, name) {
			return c.lacks(l, name)
		}
	}
	return nil
}

// permit refuses a request whose caller does not have the level for all names.
func permit(ctx context.Context, l access.Level, names ...string) error {
	if p := exchangeOf(ctx).who().permit(l, names...); p != nil {
		return p
	}
	return nil
}

// authorize returns the caller of a command, or a refusal.
func (s *Server) authorize(ctx context.Context, c fsm.Command) (fsm.Caller, *refusal) {
	who := exchangeOf(ctx).who()
	if slices.Equal(who.rights, access.Everything) {
		return who.Caller, nil
	}
	n, known := s.needs(c, who)
	if !known { // this node may not have applied all entries yet
		if err := s.fresh(ctx, api.Linearizable); err != nil {
			return fsm.Caller{}, err.(*refusal)
		}
		if n, _ = s.needs(c, who); n.missing != nil {
			return fsm.Caller{}, n.missing
		}
	}
	return who.Caller, who.permit(n.level, n.names...)
}

func (s *Server) needs(c fsm.Command, who caller) (n need, known bool) {
	s.view(func(v view) { n, known = v.needs(c, who) })
	return n, known
}

// allowance returns a caller's rights, and the room that the limits leave it.
func (s *Server) allowance(who caller) *api.Allowance {
	caches := usedLimit{token: who.Counted()}
	services := caches
	s.rep.View(func(st *fsm.State) {
		st.Mappings("", func(m fsm.Mapping) bool {
			caches.count(m.Creator)
			return true
		})
		st.Services("", func(x fsm.Service) bool {
			services.count(x.Creator)
			return true
		})
	})
	out := &api.Allowance{CachesLeft: caches.left(fsm.MappingsMax), ServicesLeft: services.left(fsm.ServicesMax)}
	for _, right := range who.rights {
		out.Rights = append(out.Rights, right.String())
	}
	return out
}

// usedLimit counts the rows of a table, of which one token may create half.
type usedLimit struct {
	token    uint64 // 0 for a caller without a share
	all, own int
}

func (u *usedLimit) count(creator uint64) {
	u.all++
	if creator == u.token {
		u.own++
	}
}

func (u *usedLimit) left(limit int) int {
	if u.token == 0 {
		return limit - u.all
	}
	return min(limit-u.all, limit/2-u.own)
}
