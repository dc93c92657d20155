package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

const (
	backupPath  = "/v1/cluster/backup"
	restorePath = "/v1/cluster/restore"
	// The time for one read of an upload. An upload as a whole may take any time.
	streamStallMax = 30 * time.Second
)

// Backups reads and replaces the whole replicated state. After an error of Backup nothing was read. After a
// replica.ErrNotApplied or a *replica.RefusedError of Restore nothing has changed.
type Backups interface {
	// Backup returns the state with everything that was acknowledged before the call. With stale, it is this node's own
	// state, which needs no leader.
	Backup(ctx context.Context, stale bool) (Backup, error)
	Restore(ctx context.Context, stream io.Reader, o replica.RestoreOptions) (api.Restored, error)
}

// Backup is the state at one moment, which can be written while the cluster continues.
type Backup interface {
	Info() api.BackupInfo
	Write(w io.Writer) error
}

// OverBackups returns a Backups for a replica.Replica.
func OverBackups(r *replica.Replica) Backups { return backups{r} }

type backups struct{ *replica.Replica }

type backup struct{ *replica.Backup }

func (b backup) Info() api.BackupInfo { return backupInfo(b.BackupHeader) }

func backupInfo(h fsm.BackupHeader) api.BackupInfo {
	return api.BackupInfo{Cluster: h.Cluster, Name: h.Name, WallMs: h.WallMs, NowMs: h.NowMs, Revision: h.Revision, Token: h.Token, Digest: h.Digest}
}

func (b backups) Backup(ctx context.Context, stale bool) (Backup, error) {
	take := func() (*replica.Backup, error) { return b.Replica.Backup(ctx) }
	if stale {
		take = b.Replica.StaleBackup
	}
	taken, err := take()
	if err != nil {
		return nil, err
	}
	return backup{taken}, nil
}

func (b backups) Restore(ctx context.Context, stream io.Reader, o replica.RestoreOptions) (api.Restored, error) {
	r, err := b.Replica.Restore(ctx, stream, o)
	out := api.Restored{DryRun: o.DryRun, Index: r.Revision, Token: r.Token, Backup: backupInfo(r.Of),
		Sessions: r.Sessions, Locks: r.Locks, Events: r.Events, Saved: r.Saved, SavedOn: r.SavedOn,
		AccessTokensTaken: r.Tokens.Taken, AccessTokensLeftOut: r.Tokens.LeftOut, Mappings: r.Mappings, Services: r.Services}
	if len(r.Caches) > 0 {
		out.Changes = &api.RestoreChanges{}
	}
	for _, c := range r.Caches {
		out.Changes.Caches = append(out.Changes.Caches, api.RestoredCache{Name: c.Name, Before: c.Before, After: c.Restore})
	}
	if now := wallMs(); r.Of.WallMs != 0 && now > r.Of.WallMs {
		out.AgeMs = now - r.Of.WallMs
	}
	return out, err
}

// download registers a route whose answer is a stream of bytes.
func download[I any](s *Server, path, id string, handler func(context.Context, *I) (*huma.StreamResponse, error)) {
	op := s.spec(get, path, id)
	op.Responses["200"] = &huma.Response{Description: "A backup", Content: map[string]*huma.MediaType{api.ContentBackup: {Schema: octets()}}}
	huma.Register(s.huma, op, handler)
}

// upload registers a route whose body is a stream of bytes. Neither the middleware nor huma reads it: see uploading.
func upload[Q, A any](s *Server, path, id string, handler func(context.Context, *Q) (*answer[A], error)) {
	op := s.spec(post, path, id)
	op.RequestBody = &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{api.ContentBackup: {Schema: octets()}}}
	register(s, op, reflect.TypeFor[A](), func(ctx context.Context, in *Q) (*output, error) {
		return outputOf(handler(ctx, in))
	})
}

func octets() *huma.Schema { return &huma.Schema{Type: huma.TypeString, Format: "binary"} }

var noBackups = problem(api.CodeNotFound, "this server has no backups")

func (s *Server) backup(ctx context.Context, in *Consistent) (*huma.StreamResponse, error) {
	if s.cfg.Backups == nil {
		return nil, noBackups
	}
	b, err := s.cfg.Backups.Backup(ctx, in.Consistency == api.Stale)
	if err != nil {
		return nil, unread(err)
	}
	info := b.Info()
	return &huma.StreamResponse{Body: func(c huma.Context) {
		c.SetHeader("Content-Type", api.ContentBackup)
		c.SetHeader("Content-Disposition", fmt.Sprintf("attachment; filename=\"quiesce-%s-%d.backup\"", info.Cluster, info.Revision))
		c.SetHeader(api.HeaderIndex, fmt.Sprint(info.Revision))
		w := exchangeOf(ctx).gin.Writer.(*answerWriter)
		w.isBackup = true
		if err := b.Write(w); err != nil {
			s.log.WarnContext(ctx, "backup download ended early", "err", err)
			panic(http.ErrAbortHandler) // breaks the connection, so that a client that does not check the backup notices that it is incomplete
		}
	}}, nil
}

// Restoring is the query of a restore.
type Restoring struct {
	DryRun  bool   `query:"dry_run" doc:"Read and check the backup, say what it holds, change nothing"`
	Reason  string `query:"reason" maxLength:"256" doc:"Goes into the audit; needed unless dry_run"`
	By      string `query:"by" maxLength:"256" doc:"Who does it, for the audit"`
	Foreign bool   `query:"foreign" doc:"Take the backup of another cluster, also into a new one that takes the place of a lost one"`
	Unsaved bool   `query:"unsaved" doc:"Restore also if the leader cannot save the present state first"`

	WithTokens bool `query:"with_tokens" doc:"Add the access tokens of the backup to those of the cluster, unless their names are taken. Tokens that were revoked since work again"`
}

// restore has no idempotency key: if it is sent twice, it restores twice. After a lost answer, the audit log shows
// whether it took place.
func (s *Server) restore(ctx context.Context, in *Restoring) (*answer[api.Restored], error) {
	if s.cfg.Backups == nil {
		return nil, noBackups
	}
	body, ok := exchangeOf(ctx).gin.Request.Body.(*uploaded)
	if !ok {
		return nil, problem(api.CodeBackupDamaged, "the request has no body; "+sendBackup)
	}
	if in.Reason == "" && !in.DryRun {
		return nil, invalid("query.reason", "is required for the audit, unless dry_run is set")
	}
	exchangeOf(ctx).gin.Writer.(*answerWriter).told = true // the restored state has the entry
	act := fsm.AuditEntry{WallMs: wallMs(), Action: "cluster.restore", By: in.By, Reason: in.Reason}
	who := exchangeOf(ctx).who()
	if act.Token = who.Token; who.Counted() != 0 {
		act.Name = who.name
	}
	out, err := s.cfg.Backups.Restore(ctx, body, replica.RestoreOptions{DryRun: in.DryRun, Foreign: in.Foreign, Unsaved: in.Unsaved, Tokens: in.WithTokens,
		AuditEntry: act})
	var refused *replica.RefusedError
	switch {
	case err == nil:
		return &answer[api.Restored]{Status: http.StatusOK, Index: out.Index, Body: out}, nil
	case body.tooLarge():
		return nil, overLimit(api.CodeBodyTooLarge, "the backup is too large", api.BackupBytesMax)
	case errors.As(err, &refused), errors.Is(err, replica.ErrNotApplied):
		return nil, outcomeOf(err)
	}
	s.log.ErrorContext(ctx, "restore may or may not have been applied", "err", err)
	return nil, problem(api.CodeOutcomeUnknown, "the backup may or may not have been restored: if it was, GET /v1/audit has an entry cluster.restore")
}

// sendBackup is the advice if the body is not a backup. With -d, curl changes the file and sends it as a form.
const sendBackup = "send the backup as it is: `quiesce backup restore FILE`, or curl --data-binary @FILE -H 'Content-Type: " + api.ContentBackup + "'"

// uploading reports whether the handler reads the body of a request itself.
func uploading(c *gin.Context) bool { return c.FullPath() == restorePath && c.Request.Method == post }

// takeUpload prepares such a body. It is forwarded as a stream, and limited both here and where it is read.
func (s *Server) takeUpload(c *gin.Context) *refusal {
	r := c.Request
	if r.Body == nil || r.Body == http.NoBody || r.ContentLength == 0 {
		return nil
	}
	if media, _, err := mime.ParseMediaType(c.GetHeader("Content-Type")); err != nil || media != api.ContentBackup {
		return problem(api.CodeMediaType, sendBackup)
	}
	if r.ContentLength > api.BackupBytesMax {
		return overLimit(api.CodeBodyTooLarge, fmt.Sprintf("the body has %d bytes", r.ContentLength), api.BackupBytesMax)
	}
	rc := http.NewResponseController(c.Writer)
	_ = rc.SetWriteDeadline(time.Time{}) // the answer follows after the body, at any time; the handler has its own limits
	r.Body = &uploaded{ReadCloser: http.MaxBytesReader(c.Writer, r.Body, api.BackupBytesMax), rc: rc}
	return nil
}

// uploaded is a body that may take any time as long as data arrives.
type uploaded struct {
	io.ReadCloser
	rc  *http.ResponseController
	err error
}

func (u *uploaded) Read(b []byte) (int, error) {
	_ = u.rc.SetReadDeadline(time.Now().Add(streamStallMax))
	n, err := u.ReadCloser.Read(b)
	if err != nil {
		u.err = err
		_ = u.rc.SetReadDeadline(time.Time{}) // see readBody
	}
	return n, err
}

func (u *uploaded) tooLarge() bool {
	var limit *http.MaxBytesError
	return errors.As(u.err, &limit)
}
