// Package forms compares rows with the values that other programs cache for them.
//
// # Purpose
//
// A cluster compares the bytes that it writes itself, with [mapping.Examiner]. In the cache of an application, a value
// can have another form: true for 1, 2024-03-31T02:30:00Z for a DATETIME, 10.5 for 10.50, a UUID for 16 bytes.
// [Examiner] has the same methods, and compares what the values mean. contributing/rules.md has the rules as a table.
//
// # Invariants
//
//   - The column alone decides how a cached value is read, not the row. So two different rows are never equal to the
//     same bytes, except in what a form cannot hold: the microseconds of a time with three decimal places, the digits
//     of a FLOAT after the sixth, and the spaces of JSON. Quotes around a whole text or field count as part of the
//     form. (TestExaminer_AnyChangedValueIsADifferenceInEveryForm)
//   - What the libraries in testdata wrote for a row equals that row, and no other.
//     (TestExaminer_WhatLibrariesWriteEqualsItsRow)
//   - Compressed bytes, or those in the serialisation of a programming language, are neither equal nor different, but
//     not comparable. The result names their format.
//   - An object without any of the mapping's members is different, because nothing was compared.
//
// # Adopted caches
//
// The columns of an adopted cache are a guess, so adopted.go has more careful rules for it. A value or a member that is not
// understood is neither equal nor different. (TestInspect_TellsDifferentFromNotUnderstood) One that could also stand for another
// row, such as 0 for NULL, counts as equal, but never spares its key a removal. These rules also look into MessagePack and
// compressed values (packed.go), and into what PHP, Jackson and fastjson write (dialect.go). A reader builds only maps and lists, and is
// bounded in size and depth. (FuzzDocumentOf_ReturnsBoundedJSONOrNothing)
//
// # Failure
//
// Examine returns the errors of [mapping.Examiner.Examine].
//
// # Not here
//
// The use of the verdicts (reconcile), reading the cache (rediscache). Nothing is ever written in these forms.
package forms
