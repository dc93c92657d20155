package httpapi

import (
	"context"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/access"
)

// tableDescriber is an optional part of Mappings.
type tableDescriber interface {
	Table(ctx context.Context, source, table string) (api.Table, error)
}

type tableQuery struct {
	Name string `query:"name" required:"true" maxLength:"64" doc:"Of the table; its case counts only if several tables differ in nothing else"`
}

func (s *Server) describeTable(ctx context.Context, in *tableQuery) (*answer[api.Table], error) {
	source, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	if err := permit(ctx, access.Operate, source); err != nil {
		return nil, err
	}
	tables, ok := s.cfg.Mappings.(tableDescriber)
	if !ok {
		return nil, problem(api.CodeNotFound, "this server has no sources")
	}
	table, err := tables.Table(ctx, source, in.Name)
	if err != nil {
		return nil, s.unmapped(ctx, err, api.CodeMappingInvalid)
	}
	return &answer[api.Table]{Index: s.revision(), Body: table}, nil
}
