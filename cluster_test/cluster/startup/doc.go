// Package startup tests what a node says and keeps when it cannot start or go on: wrong settings, a damaged folder, or a full disk.
package startup
