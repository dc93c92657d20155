package fsm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Caller is the access token with which a command was requested, and the version of its rights when the leader checked
// them. The zero value is the cluster itself.
type Caller struct {
	Token  uint64
	Rights uint64 // version of the token's rights; 0 if the token is not in the state
	Shares bool   // the token is held to its share of every limit; needs level 1
}

// Callers that are not in the state. Ids of tokens are random numbers above them.
const (
	CallerKey       uint64 = 1 // has the cluster key
	CallerAnonymous uint64 = 2 // reached a node that requires no token
	TokenIDMin      uint64 = 1 << 16
)

// AccessToken identifies an application, a person or a script. The leader checks its rights before a command is logged;
// the state only compares the version of the rights. If replicas checked them here, two builds could come to different
// states.
type AccessToken struct {
	ID      uint64        `cbor:"1,keyasint"`
	Name    string        `cbor:"2,keyasint"`
	Rights  []string      `cbor:"3,keyasint"`
	Version uint64        `cbor:"4,keyasint"` // of the rights; from the token counter
	Secrets []TokenSecret `cbor:"5,keyasint"` // oldest first; each of them is valid
	WallMs  uint64        `cbor:"6,keyasint"` // wall clock of its creation
	Index   uint64        `cbor:"7,keyasint"`

	ClusterKey       string `cbor:"8,keyasint,omitempty" json:",omitempty"` // of the newest secret, see NewToken; empty if it is not known
	FormerClusterKey string `cbor:"9,keyasint,omitempty" json:",omitempty"` // of the older one of two
}

// TokenSecret is a secret, without the secret itself.
type TokenSecret struct {
	_      struct{} `cbor:",toarray"`
	Hash   []byte   // SHA-256
	WallMs uint64
}

// TokenResult is the result of the commands about access tokens.
type TokenResult struct {
	ID      uint64 `cbor:"1,keyasint,omitempty" json:",omitempty"`
	Version uint64 `cbor:"2,keyasint,omitempty" json:",omitempty"`
}

// admit refuses a command if the caller's rights have changed since the leader checked them. The leader then checks
// again.
func (k *kernel) admit(by Caller) Result {
	if by.Rights == 0 {
		return Result{}
	}
	if t, ok := k.accessTokens.get(by.Token); ok && t.Version == by.Rights {
		return Result{}
	}
	return Result{Code: CodeRightsChanged, Detail: "the rights of the access token have changed", Index: k.counters.Revision}
}

// ofSession is a command that acts for a session.
type ofSession interface{ actsFor() string }

func (c AcquireLock) actsFor() string   { return c.Session }
func (c ReleaseLock) actsFor() string   { return c.Session }
func (c ConfirmLock) actsFor() string   { return c.Session }
func (c DowngradeLock) actsFor() string { return c.Session }
func (c HandOffLock) actsFor() string   { return c.Session }
func (c SetLockValue) actsFor() string  { return c.Session }

// mayActFor reports whether the caller may act for a session: only the token that opened it may. If the session does
// not exist it returns true, so that the command reports that.
func (k *kernel) mayActFor(session string) bool {
	if k.caller.Token == 0 {
		return true
	}
	v, ok := k.sessions.get(session)
	return !ok || v.Token == k.caller.Token
}

// NewToken creates an access token, with a random id and secret that the leader drew.
type NewToken struct {
	ID     uint64   `cbor:"1,keyasint"`
	Name   string   `cbor:"2,keyasint"`
	Rights []string `cbor:"3,keyasint"`
	Hash   []byte   `cbor:"4,keyasint"`
	WallMs uint64   `cbor:"5,keyasint"`

	ClusterKey string `cbor:"6,keyasint,omitempty" json:",omitempty"` // short name of the key whose pin the secret was handed out with
}

func (NewToken) kind() Kind { return kindNewToken }

func (c NewToken) apply(k *kernel) Result {
	_, named := k.tokenNamed(c.Name)
	switch {
	case c.ID < TokenIDMin || c.Name == "" || len(c.Name) > NameBytesMax || len(c.Hash) != secretHashBytes || !validRights(c.Rights) || len(c.ClusterKey) > IDBytesMax:
		return refuse(CodeInvalid, "token id, name, rights or hash out of bounds")
	case named || k.accessTokens.has(c.ID):
		return refuse(CodeTokenExists, "token "+c.Name+" exists")
	case k.accessTokens.len() >= AccessTokensMax:
		return refuse(CodeTokensFull, "the cluster has its maximum of access tokens")
	}
	t := AccessToken{ID: c.ID, Name: c.Name, Rights: c.Rights, Version: k.nextToken(), WallMs: c.WallMs,
		Secrets: []TokenSecret{{Hash: c.Hash, WallMs: c.WallMs}}, ClusterKey: c.ClusterKey}
	return k.putToken(t, "token.new", c.WallMs, c.Rights)
}

const secretHashBytes = 32

func validRights(rights []string) bool {
	return len(rights) > 0 && len(rights) <= TokenRightsMax && !slices.ContainsFunc(rights, func(r string) bool {
		return r == "" || len(r) > rightBytesMax
	})
}

// SetTokenRights replaces the rights of a token. Requests that were allowed by the old rights and are not applied yet
// are checked again.
type SetTokenRights struct {
	Name    string   `cbor:"1,keyasint"`
	Rights  []string `cbor:"2,keyasint"`
	IfMatch uint64   `cbor:"3,keyasint,omitempty"` // see met
	WallMs  uint64   `cbor:"4,keyasint"`
}

func (SetTokenRights) kind() Kind { return kindSetTokenRights }

func (c SetTokenRights) apply(k *kernel) Result {
	t, ok := k.tokenNamed(c.Name)
	switch {
	case !ok:
		return noToken(c.Name)
	case !validRights(c.Rights):
		return refuse(CodeInvalid, "rights out of bounds")
	case !met(c.IfMatch, t.Version):
		return refuse(CodeVersionMismatch, "the rights of token "+c.Name+" have changed")
	}
	t.Rights, t.Version = c.Rights, k.nextToken()
	return k.putToken(t, "token.rights", c.WallMs, c.Rights)
}

// RenewToken adds a secret to a token. The old secret stays valid until EndTokenSecret.
type RenewToken struct {
	Name   string `cbor:"1,keyasint"`
	Hash   []byte `cbor:"2,keyasint"`
	WallMs uint64 `cbor:"3,keyasint"`

	ClusterKey string `cbor:"4,keyasint,omitempty" json:",omitempty"` // short name of the key whose pin the secret was handed out with
}

func (RenewToken) kind() Kind { return kindRenewToken }

func (c RenewToken) apply(k *kernel) Result {
	t, ok := k.tokenNamed(c.Name)
	switch {
	case !ok:
		return noToken(c.Name)
	case len(c.Hash) != secretHashBytes || len(c.ClusterKey) > IDBytesMax:
		return refuse(CodeInvalid, "hash out of bounds")
	case len(t.Secrets) >= TokenSecretsMax:
		return refuse(CodeTokenRenewed, "token "+c.Name+" has been renewed already: end its former secret first")
	}
	t.Secrets = append(slices.Clone(t.Secrets), TokenSecret{Hash: c.Hash, WallMs: c.WallMs})
	t.FormerClusterKey, t.ClusterKey = t.ClusterKey, c.ClusterKey
	return k.putToken(t, "token.renew", c.WallMs, nil)
}

// EndTokenSecret deletes all secrets of a token but the newest.
type EndTokenSecret struct {
	Name   string `cbor:"1,keyasint"`
	WallMs uint64 `cbor:"2,keyasint"`
}

func (EndTokenSecret) kind() Kind { return kindEndTokenSecret }

func (c EndTokenSecret) apply(k *kernel) Result {
	t, ok := k.tokenNamed(c.Name)
	if !ok {
		return noToken(c.Name)
	}
	if len(t.Secrets) == 1 {
		return Result{Token: &TokenResult{ID: t.ID, Version: t.Version}}
	}
	t.Secrets, t.FormerClusterKey = t.Secrets[len(t.Secrets)-1:], ""
	return k.putToken(t, "token.end-secret", c.WallMs, nil)
}

// DeleteToken deletes a token. Its sessions expire like those of a crashed client.
type DeleteToken struct {
	Name   string `cbor:"1,keyasint"`
	WallMs uint64 `cbor:"2,keyasint"`
}

func (DeleteToken) kind() Kind { return kindDeleteToken }

func (c DeleteToken) apply(k *kernel) Result {
	t, ok := k.tokenNamed(c.Name)
	if !ok {
		return noToken(c.Name)
	}
	k.audit(AuditEntry{WallMs: c.WallMs, Action: "token.delete", Subject: t.Name}) // before the token is deleted, because it may be the caller's own
	k.accessTokens.delete(t.ID)
	return Result{Token: &TokenResult{ID: t.ID}}
}

func noToken(name string) Result {
	return refuse(CodeTokenNotFound, "there is no token "+name)
}

func (k *kernel) putToken(t AccessToken, action string, wallMs uint64, details []string) Result {
	t.Index = k.nextRevision()
	k.accessTokens.set(t.ID, t)
	k.audit(AuditEntry{WallMs: wallMs, Action: action, Subject: t.Name, Details: details})
	return Result{Token: &TokenResult{ID: t.ID, Version: t.Version}}
}

func (k *kernel) tokenNamed(name string) (found AccessToken, ok bool) {
	k.accessTokens.ascend(0, func(_ uint64, t AccessToken) bool {
		if t.Name == name {
			found, ok = t, true
		}
		return !ok
	})
	return found, ok
}

// AccessToken returns a token by id.
func (k *kernel) AccessToken(id uint64) (AccessToken, bool) { return k.accessTokens.get(id) }

// AccessTokens visits the tokens in the order of their ids.
func (k *kernel) AccessTokens(visit func(AccessToken) bool) {
	k.accessTokens.ascend(0, func(_ uint64, t AccessToken) bool { return visit(t) })
}

// note adds an audit entry for an operator's command, unless the command has added one itself. Commands of the cluster
// itself are not audited.
func (k *kernel) note(c Command) {
	if k.noted || k.caller.Token == 0 {
		return
	}
	a := AuditEntry{}
	switch c := c.(type) {
	case PutService:
		a.Action, a.Subject, a.WallMs, a.Reason = "services.put", c.Name, c.WallMs, c.Reason
	case DeleteService:
		a.Action, a.Subject = "services.delete", c.Name
	case PutMapping:
		a.Action, a.Subject = "mappings.put", c.Name
	case PutCache:
		a.Action, a.Subject = "caches.put", c.Mapping.Name
	case DeleteMapping:
		a.Action, a.Subject = "mappings.delete", c.Name
	case PutSchedule:
		a.Action, a.Subject, a.WallMs = "schedules.put", c.Mapping, c.WallMs
	case DeleteSchedule:
		a.Action, a.Subject = "schedules.delete", c.Mapping
	case StartReconciliation:
		a.Action, a.Subject = "reconciliations.start", c.Mapping
	case PauseReconciliation:
		a.Action, a.Subject = "reconciliations.pause", fmt.Sprint(c.ID)
	case ResumeReconciliation:
		a.Action, a.Subject = "reconciliations.resume", fmt.Sprint(c.ID)
	case CancelReconciliation:
		a.Action, a.Subject = "reconciliations.cancel", fmt.Sprint(c.ID)
	default:
		return
	}
	k.audit(a)
}

// RecordAudit adds an audit entry for an action that does not change the state, such as reading a row or killing a
// transaction.
type RecordAudit struct {
	Action  string   `cbor:"1,keyasint"`
	Subject string   `cbor:"2,keyasint,omitempty"`
	By      string   `cbor:"3,keyasint,omitempty"`
	Reason  string   `cbor:"4,keyasint,omitempty"`
	Details []string `cbor:"5,keyasint,omitempty"`
	WallMs  uint64   `cbor:"6,keyasint"`
}

func (RecordAudit) kind() Kind { return kindRecordAudit }

func (c RecordAudit) apply(k *kernel) Result {
	long := func(s string) bool { return len(s) > ReasonBytesMax }
	if c.Action == "" || len(c.Details) > AuditDetailsMax ||
		slices.ContainsFunc(append([]string{c.Action, c.Subject, c.By, c.Reason}, c.Details...), long) {
		return refuse(CodeInvalid, "audit entry out of bounds")
	}
	k.audit(AuditEntry{WallMs: c.WallMs, Action: c.Action, Subject: c.Subject, By: c.By, Reason: c.Reason, Details: c.Details})
	return Result{}
}

// quotaUse names the use of one quota by one token.
type quotaUse struct {
	token uint64
	of    quota
}

// quota names a limit of the state. One token may use half of it, so that one application cannot take everything from
// the others.
type quota string

const (
	quotaSessions quota = "sessions"
	quotaLocks    quota = "locks"
	quotaTickets  quota = "waits for locks"
	quotaClients  quota = "clients with idempotency keys"
	quotaEvents   quota = "pending events"
)

// Counted returns the token whose quotas the caller uses, or 0 for a caller that is not in the state.
func (c Caller) Counted() uint64 {
	if c.Token < TokenIDMin {
		return 0
	}
	return c.Token
}

// take adds n to what a token uses of a quota.
func (k *kernel) take(token uint64, of quota, n int) {
	if token == 0 || n == 0 {
		return
	}
	at := quotaUse{token, of}
	if k.shares[at] += n; k.shares[at] == 0 {
		delete(k.shares, at)
	}
}

// roomFor refuses a caller that would use more than half of a limit.
func (k *kernel) roomFor(of quota, n, capacity int) Result {
	if k.exceeds(k.caller.Counted(), of, n, capacity) {
		return refuseShare(of)
	}
	return Result{}
}

// scope appends a prefix that separates the idempotency keys of different callers.
func (c Caller) scope(b []byte) []byte {
	if c.Token == 0 {
		return b
	}
	return appendHex(b, c.Token, seqDigits)
}

// scopeToken returns the token whose quotas an idempotency client uses.
func scopeToken(client string) uint64 {
	scope, _, _ := strings.Cut(client, "\x00")
	if scope == "" {
		return 0
	}
	token, _ := strconv.ParseUint(scope, 16, 64) // 0 for none
	return Caller{Token: token}.Counted()
}
