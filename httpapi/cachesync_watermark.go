package httpapi

import (
	"context"
	"net/http"

	"github.com/quiescehq/quiesce/client/api"
)

func (s *Server) watermarkSource(ctx context.Context, in *Consistent) (*answer[api.WatermarkSource], error) {
	if err := s.fresh(ctx, in.Consistency); err != nil {
		return nil, err
	}
	source := api.WatermarkSource{Cluster: s.rep.ClusterID(), Published: s.cfg.Caches.PublishesWatermarks()}
	return &answer[api.WatermarkSource]{Status: http.StatusOK, Index: s.revision(), Body: source}, nil
}
