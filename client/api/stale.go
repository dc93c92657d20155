package api

import "time"

// Limits of the stale values that an instance reports.
const (
	StaleCountedFor       = 10 * time.Minute
	StaleTemplatesMax     = 16
	StaleTemplateBytesMax = 256
)

// StaleValues counts the hits of an application's cache that differed from a new load, although every change had been delivered.
type StaleValues struct {
	Template string `json:"template" maxLength:"256" doc:"The template of the cache's keys, such as user:{id}"`
	Count    uint64 `json:"count" maximum:"1000000000" doc:"Stale values that were found in the last ten minutes"`
}
