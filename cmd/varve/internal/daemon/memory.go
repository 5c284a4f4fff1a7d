package daemon

import (
	"context"
	"math"
	"os"
	"strconv"
	"strings"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/memory"
	"golang.org/x/sys/unix"
)

// spareBelow is how much memory, in bytes, a process may use below which it saves it where that
// costs time.
const spareBelow = 2 << 30

// KeepMemory keeps this process to what this machine, or its cgroup, has for it, until ctx ends,
// and returns how much that is. changed, which may be nil, is called with the same, at first too.
func KeepMemory(ctx context.Context, changed func(bytes int64)) (may func() int64) {
	return keepMemory(ctx, nil, changed)
}

func keepMemory(ctx context.Context, beside func() int64, changed func(bytes int64)) (may func() int64) {
	return memory.Keep(ctx, beside, func(bytes int64) {
		buffer.Spare(bytes < spareBelow)
		if changed != nil {
			changed(bytes)
		}
	})
}

// LowerOOMScore has the kernel, where memory is short, end other processes than this one, unless it
// has most of the memory: with a mount go the bytes that programs have written and not synced.
// Only root may do that; for others it stays as it is. It returns the score that it has asked for.
func LowerOOMScore() int {
	b, _ := os.ReadFile(oomScoreFile) // then it cannot be written either
	now, _ := strconv.Atoi(strings.TrimSpace(string(b)))
	score := min(now, -500)
	SetOOMScore(score)
	return score
}

const oomScoreFile = "/proc/self/oom_score_adj"

// SetOOMScore sets it, if this process may.
func SetOOMScore(score int) { _ = os.WriteFile(oomScoreFile, []byte(strconv.Itoa(score)), 0) }

// FileLimit is how many descriptors this process may have; 0: it is not known.
func FileLimit() int64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return int64(min(limit.Cur, math.MaxInt64))
}
