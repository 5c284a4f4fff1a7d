package operator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/status"
)

func TestHandoverWaitsForAStandby(t *testing.T) {
	for _, c := range []struct {
		refusal, want status.Code
		lasts, takes  time.Duration
	}{
		{status.Again, status.OK, time.Second, time.Second},
		{status.Again, status.Again, time.Hour, standbyPatience},
		{status.Closed, status.Closed, time.Second, 0}, // it may have been carried out
	} {
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			err := awaitStandby(func() error {
				if time.Since(begun) < c.lasts {
					return status.Errorf(c.refusal, "refused")
				}
				return nil
			})
			if status.CodeOf(err) != c.want || time.Since(begun) != c.takes {
				t.Errorf("%+v: %v after %v", c, err, time.Since(begun))
			}
		})
	}
}
