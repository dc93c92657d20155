package page

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
)

// action is one operation of the API behind a button.
type action struct {
	Label   string
	Warning string // what it will do, with %s for the subject; if there is one, the viewer has to confirm it
	Reason  bool   // it asks for a reason
	done    string
	screen  string // that shows the subject
	request func(f form) (method, path string, body any)
}

// form has the values of an action: on is its subject.
type form struct {
	on, reason string
	number     uint64 // the token of a grant, the ticket of a wait, the index of a question, or the id of a cleanup
	pk         []string
	cleanup    api.NewCleanup // that waits, as a request that runs it now
}

var actions = map[string]action{
	"revoke": {"Ask for it back", "The holder of %s is asked to release it, and loses it after its TTL and another 30 s if it does not.", true, "The holder is asked to give the lock back.", "lock",
		func(f form) (string, string, any) {
			return http.MethodPost, "/v1/locks/revoke", api.RevokeLock{Name: f.on, Token: f.number, Reason: f.reason}
		}},
	"force": {"Take by force", "The holder loses %s at once, and the next waiter gets it. The former holder may keep running: only resources that check fencing tokens are safe from it.", true, "The lock was taken from its holder.", "lock",
		func(f form) (string, string, any) {
			return http.MethodPost, "/v1/locks/force-release", api.ForceReleaseLock{Name: f.on, Token: f.number, Reason: f.reason}
		}},
	"end-wait": {"End the wait", "The waiter leaves the queue of %s, and its call fails.", true, "The wait has ended.", "lock",
		func(f form) (string, string, any) {
			return http.MethodPost, "/v1/locks/cancel", api.CancelWait{Ticket: f.number, Reason: f.reason}
		}},

	"restart": {"Restart all instances", "A rollout stops every instance of %s, as many at a time as its budget allows, and waits for each replacement. Your platform has to start them again.", true, "The rollout has started.", "service",
		func(f form) (string, string, any) {
			return http.MethodPost, "/v1/rollouts", api.NewRollout{Intent: api.RolloutRestart, Services: []string{f.on}, Reason: f.reason, Start: true}
		}},
	"freeze":   {"Freeze", "No instance of %s gets permission to stop until you unfreeze it. Its rollouts wait.", true, "The service is frozen.", "service", freeze(true)},
	"unfreeze": {"Unfreeze", "Instances of %s that wait for permission to stop get it, as far as the budget allows.", true, "The service is no longer frozen.", "service", freeze(false)},
	"undo":     {"Undo the drain", "", false, "The instance is asked to serve again.", "instance", wish("instances", "undo")},

	"start-rollout":  {"Start", "Rollout %s begins to stop instances.", true, "The rollout has started.", "rollout", wish("rollouts", "start")},
	"pause-rollout":  {"Pause", "", false, "The rollout is paused.", "rollout", wish("rollouts", "pause")},
	"resume-rollout": {"Resume", "", false, "The rollout is no longer paused.", "rollout", wish("rollouts", "resume")},
	"cancel-rollout": {"Cancel the rollout", "Rollout %s ends for good, and stops no further instance. This does not restart the instances that have already stopped.", true, "The rollout is cancelled.", "rollout", wish("rollouts", "cancel")},

	"fix": {"Fix it", "", false, "The row was queued for delivery.", "row",
		func(f form) (string, string, any) {
			return http.MethodPost, "/v1/keys/check", api.CheckKey{Mapping: f.on, PK: primaryKey(f.pk), Fix: true}
		}},
	"delete-keys": {"Delete the keys", "The table of %s has no such row, so its keys are deleted from Redis. " +
		"If they hold data that exists only there, such as a draft, that is lost.", false, "The keys were queued for deletion.", "row",
		func(f form) (string, string, any) {
			return http.MethodPost, "/v1/keys/check", api.CheckKey{Mapping: f.on, PK: primaryKey(f.pk), Fix: true, Approve: true}
		}},
	"compare": {"Compare all rows", "", false, "The comparison has started. It changes nothing.", "cache", repair(true)},
	"repair":  {"Repair all rows", repairWarning, false, "The repair has started.", "cache", repair(false)},
	"replay": {"Try dead letters again", "All dead letters of %s are delivered again, at once.", false, "The dead letters are pending again.", "cache",
		func(f form) (string, string, any) {
			return http.MethodPost, "/v1/outbox/dead/replay", api.ReplayDead{Filter: api.DeadFilter{Mapping: f.on}}
		}},
	"pause-cache": {"Pause deliveries", "Changes of %s stop reaching Redis until you resume them. Applications read old values meanwhile.", true, "Deliveries are paused.", "cache",
		func(f form) (string, string, any) {
			return http.MethodPost, "/v1/outbox/pause", api.PauseOutbox{Mapping: f.on, Reason: f.reason}
		}},
	"resume-cache": {"Resume deliveries", "", false, "The pause of this cache has ended.", "cache",
		func(f form) (string, string, any) {
			return http.MethodPost, "/v1/outbox/resume", api.OutboxScope{Mapping: f.on}
		}},
	"keep-former-keys": {"Cancel the cleanup", "", false, "The cleanup is cancelled, and the former keys stay.", "cache",
		func(f form) (string, string, any) {
			return http.MethodPost, fmt.Sprintf("/v1/cleanups/%d/cancel", f.number), data{}
		}},
	removeFormerKeys: {"Remove them now", "These former keys of %s are deleted from Redis. An application that still reads them goes to MySQL instead.",
		false, "The cleanup of the former keys has started.", "cache",
		func(f form) (string, string, any) { return http.MethodPost, "/v1/cleanups", f.cleanup }},

	"pause-reconciliation":  {"Pause", "", false, "The reconciliation is paused.", "reconciliation", wish("reconciliations", "pause")},
	"resume-reconciliation": {"Resume", "", false, "The reconciliation is no longer paused.", "reconciliation", wish("reconciliations", "resume")},
	"cancel-reconciliation": {"Cancel the reconciliation", "Reconciliation %s ends for good. Another one begins at the first row.", false, "The reconciliation is cancelled.", "reconciliation", wish("reconciliations", "cancel")},
	"approve":               {"Approve", "Reconciliation %s may repair as many keys again.", false, "Further repairs were approved.", "reconciliation", wish("reconciliations", "approve")},
	deleteOrphans: {"Delete the keys", "All keys that reconciliation %s has listed are deleted from Redis. " +
		"If they hold data that exists only there, such as a guest's cart, that is lost.",
		false, "The deletion of the keys was approved.", "reconciliation", wish("reconciliations", "approve")},
	deleteKnownOrphans: {"Delete the known keys", "The leader knows only the first keys that reconciliation %s has listed, as happens with a long " +
		"list after a change of leader. Those are deleted from Redis, and data that exists only there is lost. Then it lists the others, and asks once more.",
		false, "The deletion of the known keys was approved. The reconciliation will ask about the others.", "reconciliation", wish("reconciliations", "approve")},
	"keep-orphans": {"Keep the keys", "The keys without a row stay, and reconciliation %s ends. If one of them caches a deleted row, it stays stale.",
		false, "The keys stay.", "reconciliation",
		func(f form) (string, string, any) {
			return http.MethodPost, "/v1/reconciliations/" + segment(f.on) + "/approve", api.ApproveReconciliation{Keep: true}
		}},
}

func wish(collection, verb string) func(form) (string, string, any) {
	return func(f form) (string, string, any) {
		body := data{}
		if f.reason != "" {
			body["reason"] = f.reason
		}
		return http.MethodPost, "/v1/" + collection + "/" + segment(f.on) + "/" + verb, body
	}
}

func freeze(on bool) func(form) (string, string, any) {
	return func(f form) (string, string, any) {
		return http.MethodPatch, "/v1/services/" + segment(f.on), data{"freeze": on, "reason": f.reason}
	}
}

const repairWarning = "Every row of %s is read from MySQL, and each key that differs is written again. " +
	"If the cache has mode invalidate, the keys of all rows are removed instead, up to 1,000 rows a second. " +
	"It waits for approval after 1,000 repairs, or 1 %% of the rows if that is more, and before it removes keys that have no row."

func repair(dryRun bool) func(form) (string, string, any) {
	return func(f form) (string, string, any) {
		return http.MethodPost, "/v1/caches/" + segment(f.on) + "/repair", api.RepairCache{DryRun: dryRun}
	}
}

// createdBy has the screen of what an action creates.
var createdBy = map[string]string{"restart": "rollout", "compare": "reconciliation", "repair": "reconciliation"}

// back returns the query of the screen that shows the action's subject.
func (a action) back(on string, pk []string) url.Values {
	if a.screen == "instance" || a.screen == "rollout" || a.screen == "reconciliation" {
		return url.Values{"id": {on}}
	}
	return url.Values{"name": {on}, "pk": pk}
}

// confirm says what an action will do, and how its subject is now.
func confirm(r *reader) data {
	name, on := r.query.Get("do"), r.query.Get("on")
	if name == deleteOrphans {
		r.still = true               // listing the keys is audited
		name, _ = deletionFor(r, on) // the action checks again, and then reports the error
	}
	a := actions[name]
	if a.Warning == "" {
		r.note("There is no such action.")
		return nil
	}

	out := data{"Do": name, "Action": a, "Warning": fmt.Sprintf(a.Warning, on), "Back": a.screen + "?" + a.back(on, r.query["pk"]).Encode()}
	if a.screen == "row" {
		r.still = true // looking up a row is audited
		out["Check"] = ask[api.KeyCheck](r, "/v1/keys/check", api.CheckKey{Mapping: on, PK: primaryKey(r.query["pk"])})
	} else {
		out["Why"] = r.why(a.screen, on)
	}
	return out
}

// act does an action, and sends the viewer to its subject or to what it has created.
func (p *Page) act(w http.ResponseWriter, r *http.Request) {
	call := p.door.caller(r)
	if call == nil {
		write(w, p.signInView("", ""))
		return
	}

	name := r.PostFormValue("do")
	a, known := actions[name]
	f := form{on: r.PostFormValue("on"), reason: strings.TrimSpace(r.PostFormValue("reason")), pk: r.PostForm["pk"]}
	var err error
	if number := r.PostFormValue("number"); number != "" {
		f.number, err = strconv.ParseUint(number, 10, 64)
	}
	if !known || err != nil || f.on == "" {
		write(w, incompleteForm())
		return
	}

	next, query := a.screen, a.back(f.on, f.pk)
	if a.Reason && f.reason == "" {
		write(w, notDone(&api.Problem{Status: http.StatusBadRequest, Title: "Go back, and give a reason for the audit log."}, next+"?"+query.Encode()))
		return
	}

	cluster := &reader{ctx: r.Context(), call: call}
	if name == removeFormerKeys {
		f.cleanup, err = hastened(cluster, f)
	}
	method, path, body := a.request(f)
	creates := createdBy[name]
	var created struct{ ID uint64 }
	var answer any
	if creates != "" {
		answer = &created
	}
	if name == deleteOrphans || name == deleteKnownOrphans {
		err = checkSameQuestion(cluster, name, f)
	}
	if err == nil {
		err = cluster.send(method, path, body, answer)
	}
	if err != nil {
		write(w, notDone(err, next+"?"+query.Encode()))
		return
	}

	if creates != "" {
		next, query = creates, url.Values{"id": {fmt.Sprint(created.ID)}}
	}
	query.Set("done", name)
	redirect(w, next+"?"+query.Encode())
}

// notDone returns the screen for a change that has failed. back is the address that shows its subject.
func notDone(err error, back string) view {
	v := view{Screen: "refused", Title: "Not done", Problems: []string{words(err)}, Data: data{"Back": back}, status: statusOf(err)}
	if v.status >= http.StatusInternalServerError {
		v.Title = "It may not have been done"
	}
	return v
}

// incompleteForm returns the screen for a form that cannot be read.
func incompleteForm() view {
	problems := []string{"The form is incomplete. Load the page again."}
	return view{Screen: "refused", Title: "Not done", Problems: problems, status: http.StatusBadRequest}
}
