package bounded

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestRecent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Recent[int]
		read := func(value int, err error, takes time.Duration, want int, wantErr error, wantWait time.Duration) {
			t.Helper()
			begin := time.Now()
			got, err := r.Read("f", func() (int, error) { time.Sleep(takes); return value, err })
			if got != want || !errors.Is(err, wantErr) || time.Since(begin) != wantWait {
				t.Errorf("%d, %v after %v", got, err, time.Since(begin))
			}
		}
		read(1, nil, time.Hour, 1, nil, time.Hour) // there is nothing to fall back on
		read(0, os.ErrNotExist, 0, 0, os.ErrNotExist, 0)
		read(2, nil, time.Hour, 1, nil, Patience)
		read(3, nil, 0, 1, nil, 0)
		time.Sleep(time.Hour)
		read(4, nil, 0, 4, nil, 0)
	})
}
