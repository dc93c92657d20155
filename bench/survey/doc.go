// Command survey measures the time and the memory of quiesce cache survey, beside a bare scan of the same Redis.
//
// Each of 100 tables has keys as go-zero writes them: the row as JSON under its id, and the id under a unique column. One row in a
// hundred is changed afterwards. A template that is not found, or a wrong count, fails the run.
package main
