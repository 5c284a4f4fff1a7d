package removers

import (
	"os"
	"strconv"
	"strings"

	"github.com/varvefs/varve/wire"
)

// findProcess asks the kernel for the process of a thread.
func findProcess(thread uint32) Process {
	status, err := os.ReadFile("/proc/" + strconv.FormatUint(uint64(thread), 10) + "/status")
	if err != nil {
		return Process{}
	}
	_, rest, _ := strings.Cut(string(status), "\nTgid:\t")
	pid, _, _ := strings.Cut(rest, "\n")
	// The first thread has the name and the start of the process. Its own file is cheap however many others there are.
	stat, err := os.ReadFile("/proc/" + pid + "/task/" + pid + "/stat")
	if err != nil {
		return Process{}
	}
	return parseStat(string(stat))
}

// parseStat reads /proc/PID/stat: the number, the command in brackets, which may have any character, and fields of
// which the twentieth is the start.
func parseStat(stat string) Process {
	const started = 19
	number, rest, _ := strings.Cut(stat, " (")
	end := strings.LastIndexByte(rest, ')')
	fields := strings.Fields(rest[end+1:])
	pid, err := strconv.ParseUint(number, 10, 32)
	if err != nil || end < 0 || len(fields) <= started {
		return Process{}
	}
	ticks, _ := strconv.ParseUint(fields[started], 10, 64)
	return Process{Pid: uint32(pid), Started: uint32(ticks), Command: strings.Clone(rest[:min(end, wire.MaxCommand)])}
}
