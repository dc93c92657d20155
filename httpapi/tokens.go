package httpapi

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

func tokenID(id uint64) string { return strconv.FormatUint(id, 36) }

func (s *Server) newToken() operation[api.NewToken, api.TokenVersion] {
	return operation[api.NewToken, api.TokenVersion]{s: s, name: api.OpNewToken, answer: tokenVersion,
		command: func(_ context.Context, c call[api.NewToken]) (fsm.Command, error) {
			if err := checkRights(c.body.Rights); err != nil {
				return nil, err
			}
			hash, _ := hex.DecodeString(c.body.Hash) // the schema has checked it
			return fsm.NewToken{ID: max(randomNumber(), fsm.TokenIDMin), Name: c.body.Name, Rights: c.body.Rights, Hash: hash, ClusterKey: c.body.ClusterKey, WallMs: wallMs()}, nil
		},
	}
}

func checkRights(rights []string) error {
	for i, text := range rights {
		if _, err := access.Parse(text); err != nil {
			return invalid(fmt.Sprintf("body.rights[%d]", i), err.Error())
		}
	}
	return nil
}

func tokenVersion(r fsm.Result) (api.TokenVersion, int) {
	return api.TokenVersion{ID: tokenID(r.Token.ID), Version: r.Token.Version}, http.StatusOK
}

func (s *Server) setTokenRights() operation[api.SetTokenRights, api.TokenVersion] {
	return operation[api.SetTokenRights, api.TokenVersion]{s: s, name: api.OpSetTokenRights, answer: tokenVersion,
		command: func(_ context.Context, c call[api.SetTokenRights]) (fsm.Command, error) {
			return fsm.SetTokenRights{Name: c.subject, Rights: c.body.Rights, IfMatch: c.ifMatch, WallMs: wallMs()}, checkRights(c.body.Rights)
		},
	}
}

func (s *Server) renewToken() operation[api.RenewToken, api.TokenVersion] {
	return operation[api.RenewToken, api.TokenVersion]{s: s, name: api.OpRenewToken, answer: tokenVersion,
		command: func(_ context.Context, c call[api.RenewToken]) (fsm.Command, error) {
			hash, _ := hex.DecodeString(c.body.Hash)
			return fsm.RenewToken{Name: c.subject, Hash: hash, ClusterKey: c.body.ClusterKey, WallMs: wallMs()}, nil
		},
	}
}

func (s *Server) endTokenSecret() operation[nothing, api.TokenVersion] {
	return operation[nothing, api.TokenVersion]{s: s, name: api.OpEndTokenSecret, answer: tokenVersion,
		command: func(_ context.Context, c call[nothing]) (fsm.Command, error) {
			return fsm.EndTokenSecret{Name: c.subject, WallMs: wallMs()}, nil
		},
	}
}

func (s *Server) deleteToken() operation[nothing, nothing] {
	return operation[nothing, nothing]{s: s, name: api.OpDeleteToken,
		command: func(_ context.Context, c call[nothing]) (fsm.Command, error) {
			return fsm.DeleteToken{Name: c.subject, WallMs: wallMs()}, nil
		},
	}
}

func (v view) tokenNamed(name string) (found fsm.AccessToken, ok bool) {
	v.AccessTokens(func(t fsm.AccessToken) bool {
		if t.Name == name {
			found, ok = t, true
		}
		return !ok
	})
	return found, ok
}

func findToken(v view, name string) (api.Token, uint64, fsm.Code) {
	t, ok := v.tokenNamed(name)
	if !ok {
		return api.Token{}, 0, fsm.CodeTokenNotFound
	}
	return tokenOf(t), t.Version, ""
}

func listTokens(v view, q *Named, p *page) api.Tokens {
	out := api.Tokens{Tokens: []api.Token{}}
	after := uint64(0)
	if p.after != "" {
		after, _ = strconv.ParseUint(p.after, 10, 64)
	}
	v.AccessTokens(func(t fsm.AccessToken) bool {
		if t.ID < after {
			return true
		}
		take, further := p.row(strconv.FormatUint(t.ID, 10), strings.HasPrefix(t.Name, q.Prefix))
		if take {
			out.Tokens = append(out.Tokens, sized(p, tokenOf(t)))
		}
		return further
	})
	out.Page = p.head()
	return out
}

func tokenOf(t fsm.AccessToken) api.Token {
	out := api.Token{ID: tokenID(t.ID), Name: t.Name, Rights: t.Rights, Version: t.Version, Created: time.UnixMilli(int64(t.WallMs)).UTC(), Index: t.Index}
	for i, secret := range t.Secrets {
		key := t.FormerClusterKey
		if i == len(t.Secrets)-1 {
			key = t.ClusterKey
		}
		out.Secrets = append(out.Secrets, api.TokenSecret{Created: time.UnixMilli(int64(secret.WallMs)).UTC(), ClusterKey: key})
	}
	return out
}

// testToken returns the decision about a request, with the reason, without executing the request.
func (s *Server) testToken(ctx context.Context, b *api.TestToken) (*answer[api.TokenVerdict], error) {
	name, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	var t fsm.AccessToken
	var ok bool
	s.view(func(v view) { t, ok = v.tokenNamed(name) })
	if !ok {
		return nil, problem(api.CodeTokenNotFound, "no token is called "+name)
	}
	level, known := s.levelOf(b.Method, b.Path)
	if !known {
		return nil, invalid("body.path", "the API has no "+b.Method+" "+b.Path)
	}
	out := api.TokenVerdict{Allowed: true, Reason: "the operation needs no token"}
	if level != access.None {
		need := access.Right{Level: level, Name: b.Name}
		if b.Name == "" {
			need.Name = access.All
		}
		who := callerOf(t)
		out = api.TokenVerdict{Allowed: true, Needs: need.String(), Reason: fmt.Sprintf("token %q has %s", t.Name, who.rights)}
		if p := who.permit(level, need.Name); p != nil {
			out.Allowed, out.Reason = false, p.Detail
		}
	}
	return &answer[api.TokenVerdict]{Status: http.StatusOK, Index: s.revision(), Body: out}, nil
}

// levelOf returns the level of the operation with a path, for any values of its parameters.
func (s *Server) levelOf(method, path string) (access.Level, bool) {
	path, _, _ = strings.Cut(path, "?")
	given := strings.Split(path, "/")
	for route, rule := range s.rules {
		of, pattern, _ := strings.Cut(route, " ")
		parts := strings.Split(pattern, "/")
		same := of == method && len(parts) == len(given)
		for i := 0; same && i < len(parts); i++ {
			same = parts[i] == given[i] || strings.HasPrefix(parts[i], ":") && given[i] != "" && !s.fixed(parts[:i], given[i])
		}
		if same {
			return rule.level, true
		}
	}
	return access.None, false
}

// fixed reports whether a part of a path belongs to another route, and is not the value of a parameter.
func (s *Server) fixed(before []string, part string) bool {
	prefix := strings.Join(append(append([]string{}, before...), part), "/")
	for route := range s.rules {
		_, pattern, _ := strings.Cut(route, " ")
		if pattern == prefix || strings.HasPrefix(pattern, prefix+"/") {
			return true
		}
	}
	return false
}
