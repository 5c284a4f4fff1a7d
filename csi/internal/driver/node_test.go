package driver

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestUpgradesBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var minutes []float64
		begun := time.Now()
		keepUpgrading(ctx, func() []string { return []string{"v"} }, func(context.Context, string) {
			minutes = append(minutes, time.Since(begun).Minutes())
		})
		if !slices.Equal(minutes, []float64{0, 1, 3, 7, 15, 31}) {
			t.Errorf("attempts after %v minutes", minutes)
		}
	})
}
