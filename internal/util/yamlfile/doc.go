// Package yamlfile reads the YAML and JSON that people write, for nodes and for mappings, into Go structs.
//
// The type of a field decides how its value is read, so a text stays as it was written: 01234 is not 668, and 1.10 is
// not 1.1. Nothing is dropped in silence. Each fault names its line, its setting and the form that is needed. None
// contains a value, because that may be a password.
//
// Some input has a meaning in YAML that its author hardly intends, such as a second document or an octal number. That
// is a fault too.
//
// The work is bounded: reading ends at the first repeated key, after 20 faults, and when aliases repeat too much.
//
// Not here: opening files (textfile), and whether the values make sense (config, mapping).
package yamlfile
