package httpapi

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humagin"
	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	get    = http.MethodGet
	post   = http.MethodPost
	put    = http.MethodPut
	patch  = http.MethodPatch
	remove = http.MethodDelete
)

// routes registers all routes of the API.
func (s *Server) routes() {
	look(s, "/", "health.about", s.about)
	look(s, "/healthz", "health.live", s.healthz)
	look(s, "/readyz", "health.ready", s.readyz)

	look(s, clusterPath, "cluster.get", s.cluster)
	plain(s, post, "/v1/cluster/nodes/{id}/admit", "cluster.admit", s.admitNode)
	plain(s, remove, "/v1/cluster/nodes/{id}", "cluster.remove", s.removeNode)
	plain(s, post, "/v1/cluster/transfer", "cluster.transfer", s.transfer)
	plain(s, post, "/v1/cluster/nodes/{id}/lead", "cluster.lead", s.lead)
	plain(s, post, "/v1/cluster/upgrade/finish", "cluster.finish_upgrade", s.finishUpgrade)
	download(s, backupPath, "cluster.backup", s.backup)
	upload(s, restorePath, "cluster.restore", s.restore)
	look(s, "/v1/sources", "sources.list", s.sources)
	look(s, "/v1/sources/{name}/table", "sources.table", s.describeTable)
	look(s, "/v1/sources/{name}/tables", "sources.tables", s.listTables)
	look(s, "/v1/targets", "targets.list", s.targets)
	plain(s, post, "/v1/targets/{name}/search", "targets.search", s.searchKeys)

	endpoint(post, "/v1/sessions", s.openSession())
	endpoint(remove, "/v1/sessions/{id}", s.closeSession())
	plain(s, post, "/v1/sessions/keepalive", "sessions.keepalive", s.keepaliveSessions)
	item(s, "/v1/sessions/{id}", "sessions.get", s.findSession)
	collection(s, "/v1/sessions", "sessions.list", "sessions", s.listSessions)

	keyed(s, post, "/v1/batch", "batch", s.batch)

	s.acquireOp().withBatch("")
	keyed(s, post, "/v1/locks/acquire", api.OpAcquire, s.acquire)
	endpoint(post, "/v1/locks/release", s.releaseLock())
	endpoint(post, "/v1/locks/confirm", s.confirmLock())
	endpoint(post, "/v1/locks/cancel", s.cancelWait())
	endpoint(post, "/v1/locks/downgrade", s.downgradeLock())
	endpoint(post, "/v1/locks/handoff", s.handOffLock())
	endpoint(post, "/v1/locks/revoke", s.revokeLock())
	endpoint(post, "/v1/locks/force-release", s.forceReleaseLock())
	plain(s, post, "/v1/locks/validate", "locks.validate", s.validateLock)
	look(s, "/v1/locks/deadlocks", "locks.deadlocks", s.listDeadlocks)
	collection(s, "/v1/locks", "locks.list", "locks", s.listLocks)

	s.campaignOp().withBatch("")
	keyed(s, post, "/v1/elections/campaign", api.OpCampaign, s.campaign)
	endpoint(post, "/v1/elections/proclaim", s.proclaim())
	endpoint(post, "/v1/elections/resign", s.resign())
	look(s, "/v1/elections", "elections.get", s.getElection)

	collection(s, "/v1/audit", "audit.list", "audit", listAudit)

	endpoint(put, "/v1/services/{name}", s.putService())
	endpoint(patch, "/v1/services/{name}", s.patchService())
	endpoint(remove, "/v1/services/{name}", s.deleteService())
	endpoint(post, "/v1/services/{name}/accept", s.acceptInstances())
	item(s, "/v1/services/{name}", "services.get", findService)
	look(s, "/v1/services/{name}/endpoints", "services.endpoints", s.listEndpoints)
	collection(s, "/v1/services", "services.list", "services", listServices)

	look(s, whyPath, "why", s.whyAbout)

	endpoint(post, "/v1/instances", s.registerInstance())
	endpoint(post, "/v1/instances/{id}/ready", instanceOp(s, api.OpInstanceReady, instanceReady))
	endpoint(post, "/v1/instances/{id}/health", instanceOp(s, api.OpReportHealth, reportHealth))
	endpoint(post, "/v1/instances/{id}/drain", instanceOp(s, api.OpDrainInstance, drainInstance))
	endpoint(post, "/v1/instances/{id}/phase", instanceOp(s, api.OpReportPhase, s.reportPhase))
	endpoint(post, "/v1/instances/{id}/pause", instanceOp(s, api.OpPauseInstance, pauseInstance))
	endpoint(post, "/v1/instances/{id}/resume", instanceOp(s, api.OpResumeInstance, resumeInstance))
	endpoint(post, "/v1/instances/{id}/undo", instanceOp(s, api.OpUndoDrain, undoDrain))
	endpoint(post, "/v1/instances/{id}/drained", instanceOp(s, api.OpInstanceDrained, instanceDrained))
	endpoint(post, "/v1/instances/{id}/left", instanceOp(s, api.OpInstanceLeft, instanceLeft))
	plain(s, post, "/v1/instances/{id}/keepalive", "instances.keepalive", s.keepaliveInstance)
	item(s, "/v1/instances/{id}", "instances.get", s.findInstance)
	collection(s, "/v1/instances", "instances.list", "instances", s.listInstances)

	s.newRolloutOp().withBatch("")
	keyed(s, post, "/v1/rollouts", api.OpNewRollout, s.newRollout)
	endpoint(post, "/v1/rollouts/{id}/start", s.rolloutOp(api.OpStartRollout, startRollout))
	endpoint(post, "/v1/rollouts/{id}/pause", s.rolloutOp(api.OpPauseRollout, pauseRollout))
	endpoint(post, "/v1/rollouts/{id}/resume", s.rolloutOp(api.OpResumeRollout, resumeRollout))
	endpoint(post, "/v1/rollouts/{id}/cancel", s.rolloutOp(api.OpCancelRollout, cancelRollout))
	item(s, "/v1/rollouts/{id}", "rollouts.get", findRollout)
	collection(s, "/v1/rollouts", "rollouts.list", "rollouts", listRollouts)

	endpoint(post, "/v1/cleanups", s.newCleanup())
	endpoint(post, "/v1/cleanups/{id}/cancel", s.cancelCleanup())
	item(s, "/v1/cleanups/{id}", "cleanups.get", findCleanup)
	collection(s, "/v1/cleanups", "cleanups.list", "cleanups", listCleanups)

	look(s, "/v1/transactions", "transactions.list", s.transactions)
	plain(s, post, "/v1/transactions/{id}/kill", "transactions.kill", s.killTransaction)

	endpoint(put, "/v1/mappings/{name}", s.putMapping())
	endpoint(remove, "/v1/mappings/{name}", s.deleteMapping())
	endpoint(post, "/v1/mappings/{name}/discard", s.discardMapping())
	item(s, "/v1/mappings/{name}", "mappings.get", findMapping)
	plain(s, post, "/v1/mappings/{name}/check", "mappings.check", s.checkMapping)
	collection(s, "/v1/mappings", "mappings.list", "mappings", listMappings)

	look(s, "/v1/caches", "caches.list", s.listCaches)
	look(s, "/v1/caches/{name}", "caches.get", s.getCache)
	look(s, "/v1/caches/{name}/history", "caches.history", s.cacheHistory)
	endpoint(put, "/v1/caches/{name}", s.putCache())
	keyedQuery(s, remove, "/v1/caches/{name}", "caches.remove", s.removeCache)
	plain(s, post, "/v1/caches/{name}/plan", "caches.plan", s.planCache)
	plain(s, post, "/v1/caches/{name}/survey", "caches.survey", s.surveyCache)
	plain(s, post, "/v1/surveys", "caches.survey_all", s.surveyAll)
	plain(s, post, "/v1/caches/{name}/wait", "caches.wait", s.waitCache)
	endpoint(post, "/v1/caches/{name}/repair", s.repairCache())
	plain(s, post, "/v1/barrier", "caches.barrier", s.barrier)
	look(s, "/v1/watermarks", "caches.watermarks", s.watermarkSource)

	endpoint(post, "/v1/outbox/events", s.enqueueEvents())
	endpoint(post, "/v1/outbox/prepare", s.prepareEvents())
	endpoint(post, "/v1/outbox/prepared/{id}/submit", s.endPrepared(api.OpSubmitPrepared, api.PreparedSubmitted, submitPrepared))
	endpoint(post, "/v1/outbox/prepared/{id}/cancel", s.endPrepared(api.OpCancelPrepared, api.PreparedCanceled, cancelPrepared))
	collection(s, "/v1/outbox/prepared", "outbox.prepared", "prepared", listPrepared)
	endpoint(post, "/v1/outbox/pause", s.pauseOutbox())
	endpoint(post, "/v1/outbox/resume", s.resumeOutbox())
	plain(s, post, "/v1/outbox/dead/replay", "outbox.replay", s.replayDead)
	plain(s, post, "/v1/outbox/dead/discard", "outbox.discard", s.discardDead)
	plain(s, post, "/v1/outbox/nudge", "outbox.nudge", s.nudge)
	plain(s, post, "/v1/outbox/wait", "outbox.wait", s.waitEvent)
	look(s, "/v1/outbox/stats", "outbox.stats", s.outboxStats)
	collection(s, "/v1/outbox/events", "outbox.list", "events", s.listEvents)
	collection(s, "/v1/outbox/dead", "outbox.dead", "dead", listDead)

	plain(s, post, "/v1/keys/check", "keys.check", s.checkKey)
	look(s, "/v1/keys/timeline", "keys.timeline", s.keyTimeline)

	endpoint(post, "/v1/reconciliations", s.startReconciliation())
	endpoint(post, "/v1/reconciliations/{id}/pause", s.reconciliationOp(api.OpPauseReconciliation, pauseReconciliation))
	endpoint(post, "/v1/reconciliations/{id}/resume", s.reconciliationOp(api.OpResumeReconciliation, resumeReconciliation))
	endpoint(post, "/v1/reconciliations/{id}/cancel", s.reconciliationOp(api.OpCancelReconciliation, cancelReconciliation))
	endpoint(post, "/v1/reconciliations/{id}/approve", s.approveReconciliation())
	item(s, "/v1/reconciliations/{id}", "reconciliations.get", s.findReconciliation)
	item(s, "/v1/reconciliations/{id}/differences", "reconciliations.differences", s.findDifferences)
	look(s, "/v1/reconciliations/{id}/orphans", "reconciliations.orphans", s.listOrphans)
	collection(s, "/v1/reconciliations", "reconciliations.list", "reconciliations", s.listReconciliations)

	endpoint(put, "/v1/mappings/{name}/schedule", s.putSchedule())
	endpoint(remove, "/v1/mappings/{name}/schedule", s.deleteSchedule())
	item(s, "/v1/mappings/{name}/schedule", "schedules.get", findSchedule)
	collection(s, "/v1/schedules", "schedules.list", "schedules", listSchedules)

	endpoint(post, "/v1/tokens", s.newToken())
	endpoint(put, "/v1/tokens/{name}/rights", s.setTokenRights())
	endpoint(post, "/v1/tokens/{name}/renew", s.renewToken())
	endpoint(post, "/v1/tokens/{name}/end-secret", s.endTokenSecret())
	endpoint(remove, "/v1/tokens/{name}", s.deleteToken())
	plain(s, post, "/v1/tokens/{name}/test", "tokens.test", s.testToken)
	item(s, "/v1/tokens/{name}", "tokens.get", findToken)
	collection(s, "/v1/tokens", "tokens.list", "tokens", listTokens)
}

// build creates the router with the routes.
func (s *Server) build() error {
	defer quietGin()()
	s.engine = gin.New()
	s.engine.HandleMethodNotAllowed = true
	s.engine.RedirectTrailingSlash = false
	if err := s.engine.SetTrustedProxies(nil); err != nil {
		return err
	}
	s.engine.Use(s.name, s.count, s.recover, s.headers, s.limits, s.site, s.body, s.shed, s.forward.handle, s.admit, s.fast)
	s.engine.NoRoute(func(c *gin.Context) {
		nearest := s.nearest(c.Request.URL.Path)
		problem(api.CodeNotFound, "no such path: "+text.Clip(c.Request.URL.Path, api.NameBytesMax)+"; the nearest is "+nearest+", and /openapi.json lists all").write(c)
	})
	s.engine.NoMethod(func(c *gin.Context) {
		problem(api.CodeMethodNotAllowed, c.Request.Method+" is not supported here; the header Allow lists the methods that are").write(c)
	})

	s.huma = humagin.New(s.engine, huma.Config{
		OpenAPI: &huma.OpenAPI{
			OpenAPI: "3.1.0",
			Info: &huma.Info{Title: "Quiesce", Version: s.cfg.Version,
				Description: introduction + errorsText(errorsEverywhere),
				Contact:     &huma.Contact{Name: "Quiesce", URL: "https://github.com/quiescehq/quiesce"},
				License:     &huma.License{Name: "Apache-2.0", Identifier: "Apache-2.0"}},
			Servers:  []*huma.Server{{URL: "/", Description: "Any node"}},
			Security: []map[string][]string{{"token": {}}},
			Tags:     tags,
			Components: &huma.Components{
				Schemas: huma.NewMapRegistry("#/components/schemas/", huma.DefaultSchemaNamer),
				SecuritySchemes: map[string]*huma.SecurityScheme{"token": {Type: "http", Scheme: "bearer",
					Description: "An access token. A node without a cluster key asks for none."}},
			},
		},
		Formats:                      map[string]huma.Format{api.ContentJSON: huma.DefaultJSONFormat, "json": huma.DefaultJSONFormat}, // "json" for problem+json
		DefaultFormat:                api.ContentJSON,
		RejectUnknownQueryParameters: true,
		Transformers:                 []huma.Transformer{s.transform},
	})
	s.huma.UseMiddleware(s.exchange)
	s.huma.UseMiddleware(refuseRepeated)
	s.routes()
	s.keepaliveSchema = s.schema(reflect.TypeFor[api.KeepaliveInstance]())
	if err := s.describe(); err != nil {
		return err
	}
	s.refuseNullLists()
	if len(s.missing) > 0 {
		return fmt.Errorf("operations without a level in levels: %s", strings.Join(s.missing, ", "))
	}
	return nil
}
