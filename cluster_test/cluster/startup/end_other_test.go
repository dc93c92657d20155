//go:build !linux

package startup

func playDenied(string) int { return 1 }
