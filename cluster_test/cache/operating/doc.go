// Package operating adds, inspects and removes caches of a real cluster, and checks what their status says.
package operating
