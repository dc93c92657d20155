package httpapi

import (
	"context"
	"net/http"

	"github.com/quiescehq/quiesce/client/api"
)

// cacheWatermarks is an optional part of Caches.
type cacheWatermarks interface {
	PublishesWatermarks() bool
}

func (s *Server) watermarkSource(ctx context.Context, in *Consistent) (*answer[api.WatermarkSource], error) {
	if err := s.fresh(ctx, in.Consistency); err != nil {
		return nil, err
	}
	watermarks, able := s.cfg.Caches.(cacheWatermarks)
	source := api.WatermarkSource{Cluster: s.rep.ClusterID(), Published: able && watermarks.PublishesWatermarks()}
	return &answer[api.WatermarkSource]{Status: http.StatusOK, Index: s.revision(), Body: source}, nil
}
