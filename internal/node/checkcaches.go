package node

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/node/config"
)

const askNodeWithin = 3 * time.Second

// incidentFindings returns the incidents that the running node reports. The configuration names no tables and keys, so no other trial
// sees a privilege that one cache lacks. They are only warnings, because the configuration under test may be their fix.
func incidentFindings(ctx context.Context, cfg config.Config) (findings []Finding) {
	caches, err := cachesOfRunningNode(ctx, cfg)
	if err != nil {
		return nil // the node need not run
	}

	for _, why := range explain.Incidents(caches) {
		findings = append(findings, Finding{Warned, "running cluster", why.Text})
	}

	// An account that may read no table is enough for the watch, but not if a cache needs it.
	for name, source := range cfg.Sources {
		if x := explain.IncidentOf(caches, string(fsm.ServerSource), name); x != nil && x.Activity == string(incident.ReadingRows) {
			if _, err := checkSource(ctx, name, source); errors.As(err, new(doubt)) {
				findings = append(findings, Finding{Failed, "sources." + name, "its caches cannot read their rows with this account"})
			}
		}
	}
	return findings
}

func cachesOfRunningNode(ctx context.Context, cfg config.Config) ([]api.Cache, error) {
	s, err := openSecurity(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, askNodeWithin)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+cfg.HTTPAddr+"/v1/caches", nil)
	if err != nil {
		return nil, err
	}
	if !s.open() { // the dialer then adds TLS, and accepts only a node that proves the cluster key
		request.Header.Set("Authorization", s.file.Ring()[0].Admin().Header())
	}

	dial := func(_ context.Context, _, addr string) (net.Conn, error) { return s.dialer(true)(ctx, addr) }
	response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	var all api.Caches // it stays empty after a refusal
	err = json.NewDecoder(response.Body).Decode(&all)
	return all.Caches, err
}
