package quiescetest

import (
	"context"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/httpapi"
)

// noServers implements the parts of the API that need MySQL or Redis. It has nothing to report, and refuses to read from them.
type noServers struct{}

func (noServers) Source(context.Context, string) (api.Server, bool) { return api.Server{}, false }
func (noServers) Target(context.Context, string) (api.Server, bool) { return api.Server{}, false }
func (noServers) OtherServer(string, string) []string               { return nil }
func (noServers) Breakers() []api.Breaker                           { return []api.Breaker{} }
func (noServers) Delivery(string) httpapi.Delivery                  { return httpapi.Delivery{} }
func (noServers) Sent(fsm.RowRef) bool                              { return false }
func (noServers) KeepGuards(string)                                 {}
func (noServers) Progress() []httpapi.ReconciliationProgress        { return nil }
func (noServers) Agreement() []httpapi.Agreement                    { return nil }
func (noServers) Transactions(context.Context) api.Transactions     { return api.Transactions{} }
func (noServers) Tables(context.Context, string) ([]string, error)  { return nil, httpapi.ErrNoSources }

func (noServers) Timeline(fsm.RowRef) api.KeyTimeline {
	return api.KeyTimeline{Entries: []api.KeyEntry{}}
}

func (noServers) KillTransaction(context.Context, string, string) (api.KillVerdict, error) {
	return api.KillVerdict{}, httpapi.ErrTransactionNotFound
}

func (noServers) Orphans(context.Context, fsm.Reconciliation, fsm.KeyCursor) (api.Orphans, fsm.KeyCursor, error) {
	return api.Orphans{}, fsm.KeyCursor{}, httpapi.ErrNoSources
}

func (noServers) Table(context.Context, string, string) (api.Table, error) {
	return api.Table{}, httpapi.ErrNoSources
}

func (noServers) SearchKeys(context.Context, string, api.KeySearch) (api.KeysFound, error) {
	return api.KeysFound{}, httpapi.ErrNoSources
}

func (noServers) PlanCache(context.Context, string, api.CacheRequest, func(string) error) (api.CachePlan, error) {
	return api.CachePlan{}, httpapi.ErrNoSources
}

func (noServers) SurveyCache(context.Context, string, api.SurveyRequest, func(string) error) (api.Survey, error) {
	return api.Survey{}, httpapi.ErrNoSources
}

func (noServers) CacheCommand(context.Context, api.CachePlan) (fsm.PutCache, error) {
	return fsm.PutCache{}, httpapi.ErrNoSources
}

func (noServers) WithValues(of fsm.Reconciliation) (fsm.Reconciliation, bool) { return of, true }
