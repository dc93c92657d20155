package main

import (
	"fmt"
	"os"
	"strings"
)

// memory describes the resident memory of a process.
type memory struct {
	peakMB float64 // since its start

	anonMB  float64 // heap and stacks
	fileMB  float64 // the program, and mapped files on a disk
	shmemMB float64 // mapped files in /dev/shm
}

// largestMemory returns the memory of the process with the highest peak.
func largestMemory(pids []int) (largest memory, err error) {
	for _, pid := range pids {
		m, err := memoryOf(pid)
		if err != nil {
			return memory{}, err
		}
		if m.peakMB > largest.peakMB {
			largest = m
		}
	}
	return largest, nil
}

func memoryOf(pid int) (m memory, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return m, err
	}
	for name, megabytes := range map[string]*float64{"VmHWM": &m.peakMB, "RssAnon": &m.anonMB, "RssFile": &m.fileMB, "RssShmem": &m.shmemMB} {
		_, rest, _ := strings.Cut(string(status), name+":")
		var kilobytes uint64
		if _, err := fmt.Sscan(rest, &kilobytes); err != nil {
			return m, fmt.Errorf("cannot read %s of process %d: %w", name, pid, err)
		}
		*megabytes = float64(kilobytes<<10) / 1e6
	}
	return m, nil
}
