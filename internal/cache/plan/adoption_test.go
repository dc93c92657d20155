package plan

import (
	"fmt"
	"strings"
	"testing"
)

func TestAdoption_PlanAnnouncesTheRepairAfterAMoveToTheBinaryLog(t *testing.T) {
	t.Parallel()
	for request, repairs := range map[string]bool{
		"apply {adopt: ['v:{id}'], way: binlog}": true,
		"add --way binlog":                       true,
		"adopt --keys w:{id}":                    false,
	} {
		w := newWorld(t)
		w.carryOut(w.plan(w.request("adopt --keys v:{id} --way outbox")))

		notes := fmt.Sprint(w.plan(w.request(request)).Notes)
		if strings.Contains(notes, afterOtherCapture) != repairs || strings.Contains(notes, "no key is invalidated now") == repairs {
			t.Errorf("%s has the notes %s; want a repair to be announced: %t", request, notes, repairs)
		}
	}
}
