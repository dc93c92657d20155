package httpapi

import (
	"context"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

type tableQuery struct {
	Name string `query:"name" required:"true" maxLength:"129" doc:"TABLE or DATABASE.TABLE; its case counts only if several tables differ in nothing else"`
}

func (s *Server) describeTable(ctx context.Context, in *tableQuery) (*answer[api.Table], error) {
	source, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	if err := permit(ctx, access.Operate, source); err != nil {
		return nil, err
	}
	table, err := s.cfg.Mappings.Table(ctx, source, in.Name)
	if err != nil {
		return nil, s.unmapped(ctx, err, api.CodeMappingInvalid)
	}
	return &answer[api.Table]{Index: s.revision(), Body: table}, nil
}

const tablesListedMax = 200

type tablesQuery struct {
	Prefix string `query:"prefix" maxLength:"256" doc:"Only names that begin so, in upper or lower case"`
}

func (s *Server) listTables(ctx context.Context, in *tablesQuery) (*answer[api.Tables], error) {
	source, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	if err := permit(ctx, access.Operate, source); err != nil {
		return nil, err
	}

	names, err := s.cfg.Mappings.Tables(ctx, source)
	if err != nil {
		return nil, s.unmapped(ctx, err, api.CodeMappingInvalid)
	}

	out, prefix := api.Tables{Names: []string{}}, strings.ToLower(in.Prefix)
	for _, name := range names {
		switch {
		case !strings.HasPrefix(strings.ToLower(name), prefix):
		case len(out.Names) < tablesListedMax:
			out.Names = append(out.Names, name)
		default:
			out.More++
		}
	}
	return &answer[api.Tables]{Index: s.revision(), Body: out}, nil
}
