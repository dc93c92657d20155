package httpapi

import (
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/validation"
	"github.com/gin-gonic/gin"
)

// huma and gin have some settings only for the whole process, which may be an application's test that uses them too.
// This file gets the same effects for one Server.

// SetReleaseMode turns gin's debugging output off for the whole process. It is for the main function of a node.
func SetReleaseMode() { gin.SetMode(gin.ReleaseMode) }

var ginMode sync.Mutex

// quietGin keeps gin from printing each route, until restore is called. Only its debug mode does that.
func quietGin() (restore func()) {
	ginMode.Lock()
	if !gin.IsDebugging() {
		ginMode.Unlock()
		return func() {}
	}
	gin.SetMode(gin.ReleaseMode)
	return func() {
		gin.SetMode(gin.DebugMode)
		ginMode.Unlock()
	}
}

// patchSchema is the one schema in which null is a value.
const patchSchema = "PatchService"

// refuseNullLists removes null, which huma allows by default, from every list of the API.
func (s *Server) refuseNullLists() {
	for name, schema := range s.schemas().Map() {
		if name != patchSchema {
			refuseNullLists(schema)
		}
	}
	for op := range s.operations() {
		for _, p := range op.Parameters {
			refuseNullLists(p.Schema)
		}
	}
}

func refuseNullLists(s *huma.Schema) {
	if s == nil {
		return
	}
	if s.Type == huma.TypeArray {
		s.Nullable = false
	}
	for _, property := range s.Properties {
		refuseNullLists(property)
	}
	values, _ := s.AdditionalProperties.(*huma.Schema)
	refuseNullLists(values)
	refuseNullLists(s.Items)
}

// refuseOtherCase reports and removes the members whose name is that of a field in another case, which huma accepts by
// default.
func refuseOtherCase(r huma.Registry, s *huma.Schema, path *huma.PathBuffer, value any, found *huma.ValidateResult) {
	for s != nil && s.Ref != "" {
		s = r.SchemaFromRef(s.Ref)
	}
	if s == nil {
		return
	}

	switch value := value.(type) {
	case []any:
		for i, item := range value {
			path.PushIndex(i)
			refuseOtherCase(r, s.Items, path, item, found)
			path.Pop()
		}
	case map[string]any:
		for name, member := range value {
			path.Push(name)
			if property := s.Properties[name]; property != nil {
				refuseOtherCase(r, property, path, member, found)
			} else if values, ok := s.AdditionalProperties.(*huma.Schema); ok {
				refuseOtherCase(r, values, path, member, found)
			} else if hasInOtherCase(s, name) {
				found.Add(path, member, validation.MsgUnexpectedProperty)
				delete(value, name)
			}
			path.Pop()
		}
	}
}

func hasInOtherCase(s *huma.Schema, name string) bool {
	for property := range s.Properties {
		if strings.EqualFold(property, name) {
			return true
		}
	}
	return false
}

type wording struct {
	theirs *regexp.Regexp
	ours   string
}

var wordings = sync.OnceValue(func() (all []wording) {
	verb := regexp.MustCompile(`%[svd]`)
	for _, pair := range [][2]string{
		{validation.MsgUnexpectedProperty, "is unknown"},
		{validation.MsgExpectedRequiredProperty, "${1} is required"},
		{validation.MsgExpectedBoolean, "must be true or false"},
		{validation.MsgExpectedNumber, "must be a number"},
		{validation.MsgExpectedInteger, "must be an integer"},
		{validation.MsgExpectedString, "must be a string"},
		{validation.MsgExpectedArray, "must be a list"},
		{validation.MsgExpectedObject, "must be an object"},
		{validation.MsgExpectedOneOf, "must be one of: ${1}"},
		{validation.MsgExpectedMinimumNumber, "must be at least ${1}"},
		{validation.MsgExpectedMaximumNumber, "must be at most ${1}"},
		{validation.MsgExpectedMinLength, "must have at least ${1} characters"},
		{validation.MsgExpectedMaxLength, "must have at most ${1} characters"},
		{validation.MsgExpectedMinItems, "must have at least ${1} items"},
		{validation.MsgExpectedMaxItems, "must have at most ${1} items"},
		{validation.MsgExpectedBePattern, "must have the form ${1}"},
		{validation.MsgExpectedMatchPattern, "must match ${1}"},
	} {
		all = append(all, wording{regexp.MustCompile("^" + verb.ReplaceAllString(regexp.QuoteMeta(pair[0]), "(.*)") + "$"), pair[1]})
	}
	return all
})

// reworded returns a message of huma in our wording.
func reworded(message string) string {
	for _, w := range wordings() {
		if w.theirs.MatchString(message) {
			return withExponent.ReplaceAllStringFunc(w.theirs.ReplaceAllString(message, w.ours), inDigits)
		}
	}
	return message
}

// withExponent matches a large limit as huma prints it, such as 8.64e+07.
var withExponent = regexp.MustCompile(`\b\d(\.\d+)?e\+\d\d$`)

func inDigits(number string) string {
	value, _ := strconv.ParseFloat(number, 64) // it has matched withExponent
	return strconv.FormatFloat(value, 'f', -1, 64)
}
