package httpapi

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const orphanPageTimeout = 8 * time.Second

type orphanQuery struct {
	Cursor string `query:"cursor" maxLength:"512" doc:"From the page before"`
}

func (s *Server) listOrphans(ctx context.Context, query *orphanQuery) (*answer[api.Orphans], error) {
	record, err := s.reconciliationToOperate(ctx)
	if err != nil {
		return nil, err
	}

	var at fsm.KeyCursor
	if query.Cursor != "" {
		var position string
		position, at.Life, _ = strings.Cut(query.Cursor, ".")
		if at.Cursor, err = strconv.ParseUint(position, 10, 64); err != nil {
			return nil, invalid("query.cursor", "must be the cursor of the page before")
		}
	}

	out := &answer[api.Orphans]{Index: s.revision(), Body: api.Orphans{Keys: []api.Orphan{}}}
	bounded, cancel := context.WithTimeout(ctx, orphanPageTimeout)
	defer cancel()
	page, next, err := s.cfg.Reconciliations.Orphans(bounded, record, at)
	if err != nil {
		return nil, problem(api.CodeTargetUnreachable, fmt.Sprintf("the keys could not be listed: %v; see `quiesce cache status %s`", err, record.Mapping))
	}

	var isSecret bool
	s.view(func(v view) { isSecret = v.hasSecretKey(record.Mapping) })
	out.Body.Covers = page.Covers
	for _, key := range page.Keys {
		if isSecret { // a scan can return a key twice, so the client must be able to tell keys apart
			digest := sha256.Sum256([]byte(key.Key))
			key.Key = fmt.Sprintf("%s %x", text.Hidden, digest[:6])
		}
		out.Body.Keys = append(out.Body.Keys, key)
	}
	if next.Cursor != 0 {
		out.Body.Cursor = fmt.Sprint(next.Cursor, ".", next.Life)
	}
	return out, nil
}

// reconciliationToOperate returns the reconciliation of a request, if the caller may operate its cache and that has not changed since.
func (s *Server) reconciliationToOperate(ctx context.Context) (record fsm.Reconciliation, err error) {
	id, p := exchangeOf(ctx).subject()
	if p != nil {
		return record, p
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return record, err
	}

	var cache fsm.Mapping
	s.view(func(v view) {
		record, _ = reconciliationByID(v, id)
		cache, _ = v.Mapping(record.Mapping)
	})
	if record.ID == 0 {
		return record, absent(fsm.CodeReconciliationNotFound, id, s.revision())
	}
	if err := permit(ctx, access.Operate, record.Mapping); err != nil {
		return record, err
	}
	if cache.Revision != record.Revision {
		return record, problem(api.CodeVersionMismatch, "the cache was changed or removed after this reconciliation; name a later one")
	}
	return record, nil
}
