package forms

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Nobody has told Quiesce how the application of an adopted cache writes its values. So a member differs only if it can be read
// as a value of its column, and that value is another one than the row's.

// WhyNoColumn is the reason why a placeholder is not compared.
const WhyNoColumn = "a value without any column, such as the mark of a missing row"

const whyNotation = " has a notation that Quiesce does not understand"

// outcome is the result of comparing one member with its column.
type outcome int

const (
	memberUnread outcome = iota
	memberEqual
	memberFits // it is how applications write the row's value, but they write another value in the same way
	memberDiffers
)

// Inspection describes how the value of an adopted cache relates to its row.
type Inspection struct {
	Differing []string // columns
	Others    []string // members that the mapping does not list
	Why       string   // why a part of the value could not be compared, or ""

	// These describe the first differing column.
	Cached, Stored string
	member         string

	certain bool // each column has a member that equals it, and could equal no other value
}

// Inspect compares each member of a value with its column.
func (x *Examiner) Inspect(row *mapping.Row, actual mapping.Actual) (found Inspection) {
	if !x.readable(row, actual) {
		return found
	}
	members, why := x.adoptedMembers(actual)
	if !x.showsRow(members, row) {
		return Inspection{Why: why}
	}

	found.certain = true
	for i, spec := range x.m.Spec().Columns {
		column, cell := x.m.Columns()[i], row.Values[i]
		result := compareAbsent(cell)
		member, exists := members[spec.Field()]
		if exists {
			result = x.rules.compareMember(column, spec, cell, member)
		} else if isPHP(actual.Value) { // PHP writes each NULL, so the application has not loaded this column
			result = memberFits
		}

		delete(members, spec.Field())
		if result == memberDiffers && found.Differing == nil {
			found.describe(spec, cell, member)
		}
		found.add(spec, result)
	}

	found.Others = shownNames(members)
	if x.rules.OtherMembers != nil {
		x.rules.OtherMembers(found.Others)
	}
	return found
}

func (found *Inspection) add(column mapping.ColumnSpec, result outcome) {
	found.certain = found.certain && result == memberEqual
	if result == memberUnread && found.Why == "" {
		found.Why = column.Field() + whyNotation
	}
	if result == memberDiffers {
		found.Differing = append(found.Differing, column.Name)
	}
}

func (found *Inspection) describe(column mapping.ColumnSpec, cell mapping.Cell, member value) {
	found.member = column.Field()
	found.Cached = member.text
	found.Stored = string(cell.Bytes)
	if member.kind == null {
		found.Cached = "NULL"
	}
	if cell.Null {
		found.Stored = "NULL"
	}
}

func (found *Inspection) judgement() judgement {
	if len(found.Differing) > 0 {
		return judgement{member: found.member}
	}
	return judgement{equal: found.Why == "", why: found.Why}
}

// adoptedMembers returns the members of a value, and the reason to give if none of them is a column. A single text is the member
// of the mapping's only column.
func (x *Examiner) adoptedMembers(actual mapping.Actual) (members map[string]value, why string) {
	if actual.Type == mapping.TypeHash {
		return fieldsOf(actual), WhyNoColumn
	}

	// An empty result in quotes or in a framework's wrapper is compared, because a column may hold that text.
	inQuotes, _ := quoted(actual.Value[:min(len(actual.Value), len("null"))])
	isMark := len(actual.Value) <= len("null") && inQuotes == "" && IsPlaceholder(actual)
	if x.m.Spec().Encoding != mapping.JSON && !isMark {
		return map[string]value{x.m.Spec().Columns[0].Field(): {kind: text, text: string(Unpacked(actual.Value)), bare: true}}, ""
	}
	document, why := documentOf(actual.Value)
	if why != "" {
		return nil, why
	}
	members = x.membersOf(document)
	if javaClass.MatchString(members[fastjsonClass].text) && !x.knows(map[string]json.RawMessage{fastjsonClass: nil}) {
		delete(members, fastjsonClass)
	}
	return members, WhyNoColumn
}

// showsRow reports whether the members are more than the mark of a missing row, which may repeat the id, or be an empty model.
func (x *Examiner) showsRow(members map[string]value, row *mapping.Row) bool {
	listsOthers, hasID, hasOthers := false, false, false
	for i, spec := range x.m.Spec().Columns {
		member, exists := members[spec.Field()]
		if x.m.Columns()[i].KeyPart == 0 {
			listsOthers = true
			hasOthers = hasOthers || exists
			continue
		}
		hasID = hasID || exists
		if exists && isZero(member.text) && !isZero(string(row.Values[i].Bytes)) {
			return false
		}
	}
	idSuffices := hasID && (!listsOthers || len(members) == 1)
	return hasOthers || idSuffices
}

var plainMember = regexp.MustCompile(`^[\pL_@$][\pL_.-]{0,30}\d{0,3}[\pL_]{0,10}$`)

// UnnamedMember stands for any member whose name may be data.
const UnnamedMember = "*"

// shownNames returns the names of members in order, with a star for those that may be data, as the keys of a map are.
func shownNames(members map[string]value) (names []string) {
	for name := range members {
		if !plainMember.MatchString(name) {
			name = UnnamedMember
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// compareAbsent judges a column without a member. Libraries leave out NULL, and some also zero and the empty text.
func compareAbsent(cell mapping.Cell) outcome {
	switch {
	case cell.Null:
		return memberEqual
	case isZero(string(cell.Bytes)):
		return memberFits
	}
	return memberDiffers
}

// isZero reports whether a text is what a model without pointers has for NULL.
func isZero(text string) bool {
	isZeroTime := strings.HasPrefix(text, "0001-01-01") || strings.HasPrefix(text, "0000-00-00")
	return slices.Contains(zeroValues, text) || sameDecimal(text, "0") || isEmptyDocument(text) || isZeroTime
}

func isEmptyDocument(text string) bool { return text == "null" || text == "[]" || text == "{}" }

func (r Rules) compareMember(c mapping.Column, spec mapping.ColumnSpec, cell mapping.Cell, v value) outcome {
	plain := r.sameMember(c, spec, cell, v)
	if inner, isWrapped := nullable(v); isWrapped && !plain.equal {
		return r.compareMember(c, spec, cell, inner)
	}
	if inner, isQuoted := quoted([]byte(v.text)); v.bare && isQuoted {
		v.text = inner
	}

	stored := string(cell.Bytes)
	switch {
	case plain.equal && r.hasTwoReadings(c, v):
		return memberFits
	case plain.equal:
		return memberEqual
	case plain.why != "", v.kind == composite && strings.Contains(v.text, phpUnread):
		return memberUnread
	case (cell.Null || isTime(c)) && isZero(stored) && isZero(v.text):
		return memberFits
	case v.kind == null && isEmptyDocument(stored): // models decode it into a list or a map that is nil
		return memberFits
	case v.kind == null:
		return memberDiffers
	case isTime(c):
		return r.compareTime(c, stored, v)
	}
	return compareOther(c, spec, stored, v)
}

// nullable returns the value within one of Go's types such as sql.NullString, which are written as {"String":"a","Valid":true}.
func nullable(v value) (inner value, ok bool) {
	var object map[string]json.RawMessage
	if v.kind != composite || json.Unmarshal([]byte(v.text), &object) != nil || len(object) != 2 {
		return v, false
	}
	valid := string(object["Valid"])
	delete(object, "Valid")
	if valid == "true" {
		for _, member := range object {
			return valueOf(member), true
		}
	}
	return value{kind: null}, valid == "false"
}

// compareOther judges a member that is no time, and does not equal its column.
func compareOther(c mapping.Column, spec mapping.ColumnSpec, stored string, v value) outcome {
	understood := v.kind == text
	switch c.Kind {
	case mapping.KindInteger, mapping.KindBit, mapping.KindDecimal, mapping.KindYear, mapping.KindDouble, mapping.KindFloat:
		return compareNumber(c, stored, v)
	case mapping.KindJSON:
		understood = v.kind != text || json.Valid([]byte(v.text))
	case mapping.KindBinary:
		_, understood = bytesOf(c, spec, v)
	default:
		isDocument := strings.HasPrefix(stored, "{") || strings.HasPrefix(stored, "[")
		understood = understood || (v.kind == composite && isDocument)
	}

	switch {
	case v.text == stored, v.kind == composite && mayBeSameDocument(stored, v):
		return memberFits
	case understood:
		return memberDiffers
	}
	return memberUnread
}

const typedNumberBytesMax = 100

func compareNumber(c mapping.Column, stored string, v value) outcome {
	cached := numberOf(c, v)
	_, isNumber := parseDecimal(cached)
	if v.bare && !isNumber && len(v.text) <= typedNumberBytesMax { // it may have a type of Java, as 3L has
		document, _ := documentOf([]byte(v.text))
		cached = string(document)
		_, isNumber = parseDecimal(cached)
	}

	switch {
	case v.kind == boolean && v.text == strconv.FormatBool(!isZero(stored)):
		return memberFits
	case v.kind == boolean:
		return memberDiffers
	case !isNumber:
		return memberUnread
	case sameDecimal(stored, cached), isRounded(c, stored, cached):
		return memberFits
	}
	return memberDiffers
}

// isRounded reports whether a number is what a floating-point variable makes of the stored one.
func isRounded(c mapping.Column, stored, cached string) bool {
	exact, err := strconv.ParseFloat(stored, 64)
	if err != nil {
		return false
	}

	const shortest, allDigits = -1, 17 // the second is PHP's with serialize_precision=17, and C's with %.17g
	printsAs := func(x float64, digits int) bool { return sameDecimal(strconv.FormatFloat(x, 'g', digits, 64), cached) }
	roundsTo := func(x float64) bool { return printsAs(x, shortest) || printsAs(x, allDigits) }

	// 32 bits cannot tell 1000000.01 from 1000000.00. So they explain a number only if the column could never have held it.
	_, fraction, _ := strings.Cut(cached, ".")
	mayBeFormerValue := c.Kind == mapping.KindInteger || (c.Kind == mapping.KindDecimal && len(fraction) <= c.Scale)
	return roundsTo(exact) || (!mayBeFormerValue && roundsTo(float64(float32(exact))))
}

func isTime(c mapping.Column) bool {
	return slices.Contains([]string{"date", "datetime", "timestamp"}, c.Base())
}

// hasTwoReadings reports whether a time has an offset, and its column could hold either its clock or the same instant in UTC.
func (r Rules) hasTwoReadings(c mapping.Column, v value) bool {
	if !isTime(c) || r.knowsZoneOf(c) {
		return false
	}
	cached, ok := momentOf(v)
	return ok && cached.offset != 0
}

// knowsZoneOf is false for a TIMESTAMP, whose clock depends on the zone of the application's connection.
func (r Rules) knowsZoneOf(c mapping.Column) bool { return r.Zone != nil && c.Base() != "timestamp" }

// compareTime judges a time that does not equal its column.
func (r Rules) compareTime(c mapping.Column, cell string, v value) outcome {
	cached, ok := momentOf(v)
	if !ok {
		return memberUnread
	}

	stored, _ := parseMoment(cell)
	readings := []time.Time{cached.at, cached.at.Add(cached.offset)}
	if cached.zoned && r.knowsZoneOf(c) {
		readings = []time.Time{wall(cached.at, r.Zone)}
	}

	precision := time.Second
	for range min(cached.digits, c.Fsp) {
		precision /= 10
	}

	isOnlyDay := len(v.text) == len(dayLayout) && strings.HasPrefix(cell, v.text)
	if isOnlyDay || slices.ContainsFunc(readings, func(at time.Time) bool { return at.Sub(stored.at).Abs() < precision }) {
		return memberFits
	}
	return memberDiffers
}

// mayBeZone reports whether a time that differs could be right in a zone that neither it nor the mapping names.
func (r Rules) mayBeZone(c mapping.Column, cell mapping.Cell, v value) bool {
	const offsetMax, offsetStep = 14 * time.Hour, 15 * time.Minute
	if inner, isWrapped := nullable(v); isWrapped {
		v = inner
	}
	stored, hasTime := parseMoment(string(cell.Bytes))
	cached, ok := momentOf(v)
	if !isTime(c) || !hasTime || !ok || cached.offset != 0 || r.knowsZoneOf(c) {
		return false
	}
	shift := cached.at.Truncate(time.Second).Sub(stored.at.Truncate(time.Second)).Abs()
	return shift != 0 && shift <= offsetMax && shift%offsetStep == 0
}
