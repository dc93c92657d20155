package httpapi

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/validation"
	"github.com/gin-gonic/gin"
)

// It is not parallel, because it sets gin's mode.
func TestNew_LeavesTheSettingsOfTheProcessAlone(t *testing.T) {
	defer gin.SetMode(gin.Mode())
	for _, mode := range []string{gin.TestMode, gin.DebugMode} {
		gin.SetMode(mode)
		newEdge(t)
		if gin.Mode() != mode {
			t.Errorf("gin went from mode %s to %s", mode, gin.Mode())
		}
	}
	if !huma.DefaultArrayNullable || huma.ValidateStrictCasing || validation.MsgExpectedString != "expected string" {
		t.Error("huma no longer has its defaults")
	}
}

func TestDecode_RefusesNullListsAndNamesInAnotherCase(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	for body, want := range map[string]string{
		`{"ops": null}`:                     "body.ops: must be a list",
		`{"OPS": [{"op": "a"}]}`:            "body: ops is required",
		`{"ops": [{"op": "a", "ID": "b"}]}`: "body.ops[0].ID: is unknown",
	} {
		if p := e.do(post, "/v1/batch", body).problem(t); p.Detail != want {
			t.Errorf("%s: %q, want %q", body, p.Detail, want)
		}
	}
	patch, err := json.Marshal(e.schemas().Map()[patchSchema])
	nullable := []byte(`["array","null"]`)
	if all, want := bytes.Count(e.do(get, "/openapi.json", "").body, nullable), bytes.Count(patch, nullable); err != nil || all != want || want == 0 {
		t.Errorf("%d lists may be null, and %d of them are in %s: %v", all, want, patchSchema, err)
	}
}
