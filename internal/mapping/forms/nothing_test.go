package forms

import (
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Python 3.11 and Java 17 have written the values of their formats.
func TestEmptyResults_AreRecognizedInTheFormatsOfFrameworks(t *testing.T) {
	t.Parallel()
	const (
		java      = "\xac\xed\x00\x05sr\x00"
		arrayList = java + "\x13java.util.ArrayListx\x81\xd2\x1d\x99\xc7a\x9d\x03\x00\x01I\x00\x04sizexp"
		long      = java + "\x0ejava.lang.Long;\x8b\xe4\x90\xcc\x8f#\xdf\x02\x00\x01J\x00\x05valuexr\x00\x10java.lang.Number\x86\xac\x95\x1d\x0b\x94\xe0\x8b\x02\x00\x00xp"
		rails     = "\x00\x11\x01\x00\x00\x00\x00\x00\x00\xf0\xbf\xff\xff\xff\xff"
	)
	values := map[string][]string{
		"nothing": {"", `""`, "*", "null", "NULL", "[]", "{}", "N;", "a:0:{}", `s:0:"";`, "\xc0", "\x90",
			"\x80\x05N.", "\x80\x05]\x94.", "\x80\x02]q\x00.", "\x80\x04\x95\x04\x00\x00\x00\x00\x00\x00\x00\x8c\x00\x94.",
			"\x04\x080", rails + "\x04\x080", rails + "\x04\x08[\x00",
			`{"value":null}`, `{"value":null,"expires":1799400000000}`, `{"value":[],"expires":null}`, `{"value":""}`,
			java + "+org.springframework.cache.support.NullValue\x00\x00\x00\x00\x00\x00\x00\x01\x02\x00\x00xp",
			arrayList + "\x00\x00\x00\x00w\x04\x00\x00\x00\x00x", `["java.util.ArrayList",[]]`,
			`{"@class":"org.springframework.cache.support.NullValue"}`, `["org.springframework.cache.support.NullValue",{}]`,
			`O:29:"Illuminate\Support\Collection":2:{s:8:"` + "\x00*\x00" + `items";a:0:{}s:28:"` + "\x00*\x00" + `escapeWhenCastingToString";b:0;}`},
		"zero": {"0", "false", "i:0;", "b:0;", "\x80\x05K\x00.", `{"value":0,"expires":1799400000000}`, long + "\x00\x00\x00\x00\x00\x00\x00\x00"},
		"data": {`"none"`, `s:4:"none";`, `{"value":"-"}`, "1", "0.5", "ann", "\x00", "\x000", "[0]", `{"id":null}`, `{"value":3}`, `{"value":null,"id":7}`, "\x80\x05K\x03.", "\x80\x05\x95ann",
			rails + "\x04\x08i\x06", long + "\x00\x00\x00\x00\x00\x00\x01\x00", arrayList + "\x00\x00\x00\x01w\x04\x00\x00\x00\x01t\x00\x01ax", java, java + "\xff"},
	}

	for want, some := range values {
		for _, text := range some {
			value := mapping.Actual{Type: mapping.TypeString, Value: []byte(text)}
			if isNothing, isZero := IsPlaceholder(value), IsZeroOrFalse(value); isNothing != (want == "nothing") || isZero != (want == "zero") {
				t.Errorf("%q is nothing: %t, and zero: %t; want %s", text, isNothing, isZero, want)
			}
		}
	}
}
