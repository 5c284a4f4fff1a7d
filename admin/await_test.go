package admin

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestAwait(t *testing.T) {
	for _, c := range []struct {
		name               string
		ready, interrupted time.Duration
		want               error
		took               time.Duration // at most
	}{
		{"ready soon", 50 * time.Millisecond, time.Hour, nil, 100 * time.Millisecond},
		{"ready at the last moment", reportPatience, time.Hour, nil, reportPatience},
		{"never ready", time.Hour, time.Hour, status.Again, reportPatience},
		{"interrupted", time.Hour, time.Second, context.DeadlineExceeded, time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), c.interrupted)
				defer cancel()
				_, err := await[wire.DrainStatus](ctx, func(context.Context, string, []byte) ([]byte, error) {
					if time.Since(began) < c.ready {
						return nil, status.Again
					}
					return []byte("{}"), nil
				}, wire.AskDrain, wire.DrainArgs{}, reportPatience)
				if took := time.Since(began); !errors.Is(err, c.want) || took > c.took {
					t.Errorf("%v after %v, want %v within %v", err, took, c.want, c.took)
				}
			})
		})
	}
}
