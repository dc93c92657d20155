// Package text truncates text to a number of bytes without splitting a character, finds invisible characters, and
// quotes text for a shell or for the replicated state.
//
// All text in the replicated state must be valid UTF-8: CBOR writes invalid text but refuses to read it, so that half a
// character would make every later snapshot unreadable. Text from outside (errors of servers, values of rows, names)
// must pass through Clip before it is stored or sent.
package text
