package page

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	// A page of the API may be empty although more follow, so a screen reads on until it has some keys or has taken this long.
	orphansReadFor  = 3 * time.Second
	orphansShownMin = 100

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
	for began := time.Now(); ; {
		page := ask[api.Orphans](r, link(path+"/orphans", "cursor", listed.Cursor), nil)
		if page == nil {
			return nil
		}

		atStake := slices.DeleteFunc(page.Keys, func(x api.Orphan) bool { return x.Spared })
		listed.Keys, listed.Cursor = append(listed.Keys, atStake...), page.Cursor
		if listed.Cursor == "" || len(listed.Keys) >= orphansShownMin || time.Since(began) > orphansReadFor {
			break
		}
	}

	slices.SortFunc(listed.Keys, func(a, b api.Orphan) int { return cmp.Compare(a.Key, b.Key) })
	listed.Keys = slices.CompactFunc(listed.Keys, func(a, b api.Orphan) bool { return a.Key == b.Key })
	return data{"Reconciliation": found, "Orphans": listed}
}

// checkSameQuestion refuses an answer from a screen that has shown the keys of an earlier question.
func checkSameQuestion(r *reader, f form) error {
	var now api.Reconciliation
	if err := r.send(http.MethodGet, "/v1/reconciliations/"+segment(f.on), nil, &now); err != nil || now.Index == f.number {
		return err
	}
	return &api.Problem{Status: http.StatusConflict, Title: "The reconciliation has changed since you looked at its keys. Nothing was deleted."}
}
