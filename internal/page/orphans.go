package page

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	// A page of the API may be empty although more follow, so a screen reads on until it has some keys or has taken this long.
	orphansReadFor = 3 * time.Second
	orphansShown   = 100

	orphansCallMax = 10 * time.Second // the API itself gives up sooner
)

// orphans shows the keys that an approval would delete, with both answers. It scans Redis and is audited, so it does not follow changes.
func orphans(r *reader) data {
	r.still = true
	path := "/v1/reconciliations/" + segment(r.query.Get("id"))
	found := read[api.Reconciliation](r, path)
	if found == nil || found.ApprovalFor != api.ApproveOrphans {
		return data{"Reconciliation": found}
	}

	r.patience = orphansCallMax
	listed := api.Orphans{Cursor: r.query.Get("cursor")}
	shownLast, after := r.query.Get("after"), ""
	for began := time.Now(); ; {
		page := ask[api.Orphans](r, link(path+"/orphans", "cursor", listed.Cursor), nil)
		if page == nil {
			return nil
		}
		listed.Covers = page.Covers

		// One page of the API fills several screens. If the last key of the screen before has gone, some keys come twice, but none is skipped.
		atStake := slices.DeleteFunc(page.Keys, func(x api.Orphan) bool { return x.Spared })
		atStake = atStake[1+slices.IndexFunc(atStake, func(x api.Orphan) bool { return markOf(x) == shownLast }):]
		if room := orphansShown - len(listed.Keys); len(atStake) > room {
			listed.Keys, after = append(listed.Keys, atStake[:room]...), markOf(atStake[room-1])
			break
		}

		listed.Keys, listed.Cursor = append(listed.Keys, atStake...), page.Cursor
		if listed.Cursor == "" || len(listed.Keys) == orphansShown || time.Since(began) > orphansReadFor {
			break
		}
	}

	slices.SortFunc(listed.Keys, func(a, b api.Orphan) int { return cmp.Compare(a.Key, b.Key) })
	listed.Keys = slices.CompactFunc(listed.Keys, func(a, b api.Orphan) bool { return a.Key == b.Key })
	return data{"Reconciliation": found, "Orphans": listed, "After": after}
}

// markOf identifies a key in a link, which should not reveal it.
func markOf(x api.Orphan) string {
	digest := sha256.Sum256([]byte(x.Key))
	return hex.EncodeToString(digest[:8])
}

// The two actions that approve a deletion. The second is for a question of which the leader knows only some keys.
const (
	deleteOrphans      = "delete-orphans"
	deleteKnownOrphans = "delete-known-orphans"
)

// deletionFor returns the action that an approval of a reconciliation would be now.
func deletionFor(r *reader, id string) (string, error) {
	r.patience = orphansCallMax
	var first api.Orphans
	if err := r.send(http.MethodGet, "/v1/reconciliations/"+segment(id)+"/orphans", nil, &first); err != nil || first.Covers == 0 {
		return deleteOrphans, err
	}
	return deleteKnownOrphans, nil
}

// checkSameQuestion refuses an answer from a screen that has shown the keys of an earlier question, or has promised more than the
// present leader can do.
func checkSameQuestion(r *reader, confirmed string, f form) error {
	var now api.Reconciliation
	if err := r.send(http.MethodGet, "/v1/reconciliations/"+segment(f.on), nil, &now); err != nil {
		return err
	}
	if now.Index != f.number {
		return &api.Problem{Status: http.StatusConflict, Title: "The reconciliation has changed since you looked at its keys. Nothing was deleted."}
	}

	if possible, err := deletionFor(r, f.on); err != nil || possible == confirmed {
		return err
	}
	return &api.Problem{Status: http.StatusConflict, Title: "The leader has changed since you looked at the keys. Nothing was deleted. Look at them again."}
}
