package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humagin"
	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// Parsing of a request: its path, headers and body. Endpoints and batches share decode.

// exchange has the parts of a request that huma does not decode.
type exchange struct{ gin *gin.Context }

type exchangeKey struct{}

func (s *Server) exchange(ctx huma.Context, next func(huma.Context)) {
	next(huma.WithValue(ctx, exchangeKey{}, exchange{humagin.Unwrap(ctx)}))
}

// id returns the id of the request: see name.
func (x exchange) id() string { return x.gin.Writer.Header().Get(api.HeaderRequestID) }

// context returns the request's context with the exchange, for code that runs before huma.
func (x exchange) context() context.Context {
	return context.WithValue(x.gin.Request.Context(), exchangeKey{}, x)
}

func exchangeOf(ctx context.Context) exchange { return ctx.Value(exchangeKey{}).(exchange) }

func (x exchange) fingerprint() uint64 {
	r := x.gin.Request
	return fingerprint(rawBody(x.gin), r.Method, r.URL.EscapedPath(),
		r.Header.Get(api.HeaderIfMatch), r.Header.Get(api.HeaderIfNoneMatch))
}

var slug = regexp.MustCompile(api.Slug)

// subject returns the object in the path: the name of a service or mapping, or the id of anything else.
func (x exchange) subject() (string, *refusal) {
	if name := x.gin.Param("name"); name != "" {
		return name, checkSlug("path.name", name)
	}
	id := x.gin.Param("id")
	return id, checkID("path.id", id)
}

func checkSlug(field, name string) *refusal {
	if !slug.MatchString(name) {
		return invalid(field, "must have 1 to 63 characters of a-z, 0-9, dot, underscore and hyphen, the first a letter or digit")
	}
	return nil
}

func checkID(field, id string) *refusal {
	if len(id) > api.IDBytesMax || strings.ContainsFunc(id, notVisible) {
		return invalid(field, "must have at most 64 visible ASCII characters")
	}
	return nil
}

// condition returns the version that the caller expects. If-Match has a known version, as a number or an entity tag, or
// * for any; If-None-Match with * means that there must be none. Without such a header it returns fsm.IfAny.
func (x exchange) condition() (uint64, *refusal) {
	match, none := x.gin.GetHeader(api.HeaderIfMatch), x.gin.GetHeader(api.HeaderIfNoneMatch)
	switch {
	case match == "" && none == "":
		return fsm.IfAny, nil
	case match != "" && none != "":
		return 0, invalid("header."+api.HeaderIfNoneMatch, "cannot be combined with "+api.HeaderIfMatch)
	case match == "*":
		return fsm.IfPresent, nil
	case none == "*":
		return fsm.IfAbsent, nil
	case none != "":
		return 0, invalid("header."+api.HeaderIfNoneMatch, "must be *, which means: create only")
	}
	version, err := strconv.ParseUint(strings.TrimSuffix(strings.TrimPrefix(match, `"`), `"`), 10, 64)
	if err != nil || version == 0 || version > api.TokenMax {
		return 0, invalid("header."+api.HeaderIfMatch, "must be a version, such as \"3\", or *")
	}
	return version, nil
}

// key returns the idempotency key of a request, or nil if there is none.
func (x exchange) key() (*fsm.Key, *refusal) {
	key, ackedText := x.gin.GetHeader(api.HeaderIdempotencyKey), x.gin.GetHeader(api.HeaderIdempotencyAcked)
	var acked uint64
	if ackedText != "" {
		var err error
		if acked, err = strconv.ParseUint(ackedText, 10, 64); err != nil || acked > api.TokenMax {
			return nil, invalid("header."+api.HeaderIdempotencyAcked, "must be a sequence number")
		}
	}
	return parseKey(key, acked, x.fingerprint)
}

// parseKey returns nil for an empty key.
func parseKey(key string, acked uint64, fingerprint func() uint64) (*fsm.Key, *refusal) {
	const keyField, ackedField = "header." + api.HeaderIdempotencyKey, "header." + api.HeaderIdempotencyAcked
	if key == "" {
		if acked != 0 {
			return nil, invalid(ackedField, "requires "+api.HeaderIdempotencyKey)
		}
		return nil, nil
	}
	if len(key) > api.IdempotencyKeyMax || strings.ContainsFunc(key, notVisible) {
		return nil, invalid(keyField, "must have at most 200 visible ASCII characters")
	}
	out := &fsm.Key{ID: key, Fingerprint: fingerprint()}
	client, seq, counted := countedKey(key)
	switch {
	case !counted && acked != 0:
		return nil, invalid(ackedField, "requires an idempotency key of the form client-id/seq")
	case !counted:
		return out, nil
	case len(client) > api.IdempotencyClients:
		return nil, invalid(keyField, "the client id before the slash must have at most 64 characters")
	case acked > seq:
		return nil, invalid(ackedField, fmt.Sprintf("%d is beyond %d, the sequence number of this request", acked, seq))
	}
	out.Client, out.Seq, out.Acked = client, seq, acked
	return out, nil
}

func notVisible(r rune) bool { return r <= ' ' || r > '~' }

// countedKey splits client-id/seq. Each number has only one valid spelling, so that it is always the same key.
func countedKey(key string) (client string, seq uint64, ok bool) {
	at := strings.LastIndexByte(key, '/')
	if at <= 0 {
		return "", 0, false
	}
	seq, err := strconv.ParseUint(key[at+1:], 10, 64)
	if err != nil || strconv.FormatUint(seq, 10) != key[at+1:] {
		return "", 0, false
	}
	return key[:at], seq, true
}

// fingerprint distinguishes requests with the same key: 64 bits of the SHA-256 over the request's parts, each after its
// length.
func fingerprint(body []byte, parts ...string) uint64 {
	var room [1_024]byte
	b := room[:0]
	for _, p := range parts {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(p))), p...)
	}
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(body))), body...)
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}

// decode decodes the body of a request, or of one operation in a batch, into a value of package api. schema is the
// schema of its type.
func (s *Server) decode(schema *huma.Schema, body []byte, into any) *refusal {
	if len(body) == 0 {
		if spareable(into) {
			return nil
		}
		return malformed("is required")
	}
	leave, p := s.enter(body)
	if p != nil {
		return p
	}
	defer leave()
	var loose any
	if err := json.Unmarshal(body, &loose); err != nil {
		return malformed(err.Error())
	}
	found := &huma.ValidateResult{}
	path := huma.NewPathBuffer([]byte("body"), len("body"))
	var otherCase huma.ValidateResult
	refuseOtherCase(s.schemas(), schema, path, loose, &otherCase)
	huma.Validate(s.schemas(), schema, path, huma.ModeWriteToServer, loose, found)
	found.Errors = append(found.Errors, otherCase.Errors...)
	if len(found.Errors) > 0 {
		return faulty(found.Errors)
	}
	if err := json.Unmarshal(body, into); err != nil {
		return unfit(err, loose)
	}
	return nil
}

// unfit returns the refusal of a value that the schema allows but the Go type does not, such as 6e4 for an integer.
func unfit(err error, body any) *refusal {
	var of *json.UnmarshalTypeError
	if !errors.As(err, &of) {
		return invalid("body", err.Error())
	}
	return invalid(fieldAt(body, of.Field), "must be an integer in digits, not "+strings.TrimPrefix(of.Value, "number "))
}

// fieldAt writes a path of encoding/json as the field of a fault. Only the body shows whether a number in it is an index or a name.
// A name with a dot or a slash is not found there, so the field is then the object that has it.
func fieldAt(body any, path string) string {
	field := "body"
	for step := range strings.SplitSeq(path, ".") {
		object, _ := body.(map[string]any)
		list, _ := body.([]any)
		if member, found := object[step]; found {
			field, body = field+"."+step, member
		} else if i, err := strconv.ParseUint(step, 10, 31); err == nil && int(i) < len(list) {
			field, body = field+"["+step+"]", list[i]
		} else {
			break
		}
	}
	return field
}

func malformed(reason string) *refusal {
	p := problem(api.CodeMalformed, "body: "+reason)
	p.Faults = []api.Fault{{Field: "body", Reason: reason}}
	return p
}

// spareable reports whether a body may be absent, because all its fields are optional.
func spareable(body any) bool {
	switch body.(type) {
	case *nothing, *api.InstanceWish, *api.RolloutWish, *api.ApproveReconciliation, *api.RepairCache, *api.CacheRequest, *json.RawMessage:
		return true
	}
	return false
}

func faulty(errs []error) *refusal {
	p := problem(api.CodeInvalid, "")
	for _, err := range errs[:min(len(errs), faultsMax)] {
		var d *huma.ErrorDetail
		if errors.As(err, &d) {
			p.Faults = append(p.Faults, api.Fault{Field: d.Location, Reason: reworded(d.Message)})
		}
	}
	if len(p.Faults) > 0 {
		p.Detail = p.Faults[0].Field + ": " + p.Faults[0].Reason
	}
	return p
}
