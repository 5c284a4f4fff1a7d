package segment

import (
	"os"
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // stores are made and dropped by the thousand
	os.Exit(m.Run())
}
