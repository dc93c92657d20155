package catalog

import "github.com/quiescehq/quiesce/internal/mapping"

// require records the level that a node needs for the mapping. The earlier levels have a flag each, because their nodes cannot read
// the field MinLevel.
func (c *Checked) require(level int) {
	switch level {
	case mapping.LevelCapture:
		c.Extended = true
	case mapping.LevelKeys:
		c.Broad = true
	case mapping.LevelShards:
		c.Qualified = true
	case mapping.LevelZones:
		c.Zoned = true
	default:
		c.MinLevel = level
	}
}
