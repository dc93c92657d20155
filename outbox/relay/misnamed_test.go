package relay

import "testing"

func TestResemblance_OfAnUnknownNameToACache(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]resemblance{
		"order":          likeName,
		"purchases":      likeTable,
		"shop.purchases": likeTable,
		"items":          likeEmbeddedTable,
		"orders":         likeMistypedName,
		"odrer":          likeMistypedName,
		"ordr":           likeMistypedName,
		"order2":         unlike,
		"order_v":        unlike,
		"invoice":        unlike,
		"":               unlike,
	} {
		if got := resemblanceOf(name, "order", []string{"Purchases", "items"}); got != want {
			t.Errorf("%q has the resemblance %d, want %d", name, got, want)
		}
	}
}
