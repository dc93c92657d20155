package catalog

import (
	"context"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// FieldClaim is the field of the findings about keys that another cache has claimed.
const FieldClaim = "claim"

// TakingOver returns the same mappings, for which the claim of another cache is only a warning.
func (m Mappings) TakingOver() Mappings {
	m.takingOver = true
	return m
}

// claimFindings returns a finding for each cache of another cluster or target that uses the same keys.
func (m Mappings) claimFindings(ctx context.Context, name string, rule *mapping.Mapping) (findings []mysql.Finding) {
	if m.Claims == nil {
		return nil
	}
	rivals, _ := m.Claims.Rivals(ctx, name, rule) // another finding says that the target cannot be asked
	for _, rival := range rivals {
		found := mysql.Finding{Level: mysql.LevelWarning, Field: FieldClaim}
		age := rival.Age.Round(time.Second)
		switch {
		case m.takingOver:
			found.Reason = fmt.Sprintf("the keys are taken over from %s, which will stop writing them", rival)
		case rival.Living():
			found.Level = mysql.LevelError
			found.Reason = fmt.Sprintf("the keys %s in this Redis belong to %s, which was at work %v ago", rival.Keys[0], rival, age)
		default:
			found.Reason = fmt.Sprintf("%s has used these keys until %v ago; if it comes back, this cache stops", rival, age)
		}
		findings = append(findings, found)
	}
	return findings
}
