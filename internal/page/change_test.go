package page

import (
	"net/url"
	"slices"
	"testing"
)

func TestChangeForm_NamesColumnsOnlyIfOneIsTicked(t *testing.T) {
	t.Parallel()
	const present = "change=1&name=users&key=u:{id}&was_cached=id&was_cached=name&was_excluded=salary"
	for ticks, want := range map[string][]string{
		"&exclude=salary":              nil,
		"":                             {"id", "name", "salary"},
		"&exclude=salary&include=nick": {"id", "name", "nick"},
	} {
		form, _ := url.ParseQuery(present + ticks)
		if _, request, _ := cacheRequest(form); !slices.Equal(request.Columns, want) {
			t.Errorf("with %q, the request has the columns %q, want %q", ticks, request.Columns, want)
		}
	}
}
