// Package textfile reads the small text files that people write: settings, keys and passwords.
//
// It never reads more than one byte beyond the limit, and returns UTF-8 without a byte order mark, however an editor
// has saved the file. No error contains any of the content.
package textfile
