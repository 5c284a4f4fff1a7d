package retry

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestInherit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		table.Inherit()
		if !table.Failed(7) || !table.Failed(8) || table.Repeats(7) {
			t.Error("after a takeover Failed must be true of every thread, and Repeats of none")
		}
		time.Sleep(attemptFor + time.Second)
		if table.Failed(7) {
			t.Error("the doubt does not end")
		}
	})
}
