package redisquiesce

import (
	"context"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// ignoredDepthMax ends the search in a value of an application's own codec, which may have a cycle.
const ignoredDepthMax = 8

// ignoredColumns has the columns whose changes invalidate no key. Their fields are stale by the user's choice, so a check does not
// compare them.
type ignoredColumns struct {
	names  []string
	nested []string // of parents, while the cached table has such a column too; they count in the outermost fields
}

// within returns the columns that are ignored inside a field.
func (columns ignoredColumns) within() ignoredColumns {
	if len(columns.nested) == 0 {
		return columns
	}
	return ignoredColumns{names: slices.Concat(columns.names, columns.nested)}
}

// ignoredColumns asks the cluster for the ignored columns of the caches that invalidate the typed cache.
func (t *Typed[K, V]) ignoredColumns(ctx context.Context) (columns ignoredColumns) {
	if t.cache.app == nil {
		return columns
	}
	ctx, cancel := context.WithTimeout(ctx, askAgainAfter)
	defer cancel()

	caches, _ := listDeclarations(ctx, t.cache.app.Client()) // after an error, every field counts
	for _, d := range caches {
		if t.isOwn(d) || slices.ContainsFunc(t.o.dependsOn, d.names) {
			columns.names = slices.Concat(columns.names, d.IgnoreChanges, d.ofParents.names)
			columns.nested = append(columns.nested, d.ofParents.nested...)
		}
	}
	return columns
}

// has reports whether a name such as ReadCount stands for one of the columns, such as read_count.
func (columns ignoredColumns) has(name string) bool {
	name = strings.ReplaceAll(name, "_", "")
	return slices.ContainsFunc(columns.names, func(column string) bool { return strings.EqualFold(strings.ReplaceAll(column, "_", ""), name) })
}

// columnInTag matches a column in the tags of a field, as in gorm:"column:read_count" or db:"read_count". Other words in the tags of
// GORM, such as size and index, are options.
var columnInTag = regexp.MustCompile(`(?:\bcolumn:|\b(?:db|json|bun|sql):")([\pL\d_]+)`)

func (columns ignoredColumns) hasField(field reflect.StructField) bool {
	isIgnored := func(match []string) bool { return columns.has(match[1]) }
	return columns.has(field.Name) || slices.ContainsFunc(columnInTag.FindAllStringSubmatch(string(field.Tag), -1), isIgnored)
}

// clear sets the fields of the columns to zero, in a value and in everything that it contains.
func (columns ignoredColumns) clear(v reflect.Value, depth int) {
	if depth > ignoredDepthMax {
		return
	}

	switch v.Kind() {
	case reflect.Pointer:
		columns.clear(v.Elem(), depth)
	case reflect.Interface:
		columns.clear(v.Elem(), depth+1)
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			columns.clear(v.Index(i), depth+1)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); v.Field(i).CanSet() && columns.hasField(field) {
				v.Field(i).SetZero()
			} else if field.Anonymous {
				columns.clear(v.Field(i), depth+1)
			} else if field.IsExported() {
				columns.within().clear(v.Field(i), depth+1)
			}
		}
	case reflect.Map:
		columns.clearMap(v, depth)
	}
}

// clearMap also takes a row that is a map from columns to their values.
func (columns ignoredColumns) clearMap(v reflect.Value, depth int) {
	if !v.CanInterface() { // it belongs to an unexported field, and cannot be changed
		return
	}

	for _, key := range v.MapKeys() {
		if !v.MapIndex(key).IsValid() { // the key is NaN
			continue
		}
		element := reflect.New(v.Type().Elem()).Elem()
		if isIgnored := key.Kind() == reflect.String && columns.has(key.String()); !isIgnored {
			element.Set(v.MapIndex(key))
			columns.within().clear(element, depth+1)
		}
		v.SetMapIndex(key, element)
	}
}
