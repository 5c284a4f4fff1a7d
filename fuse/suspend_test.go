package fuse

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPauseLastsOnlyWithProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stall := time.Now().Add(21 * time.Second)
		awaitStall(t.Context(), func() int64 { return int64(max(0, time.Until(stall))) })
		if late := time.Since(stall); late < 0 || late > longestPause {
			t.Errorf("the pause ends %v after the last progress", late)
		}
	})
}
