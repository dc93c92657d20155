// Package instances stops real application instances in every way and in each phase of their drain, and rolls out good and bad
// releases. It also runs the SDK's examples and the recipes for platforms.
package instances
