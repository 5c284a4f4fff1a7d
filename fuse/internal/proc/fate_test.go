package proc

import "testing"

func TestFateByPendingSignals(t *testing.T) {
	const alive, quit = "\nVmSize:\t1 kB", "\nSigPnd:\t0\nShdPnd:\t0004"
	for what, c := range map[string]struct {
		status string
		want   Fate
	}{
		"SIGQUIT":                   {alive + quit, Killed},
		"handled":                   {alive + quit + "\nSigCgt:\t0004", GoesOn},
		"blocked":                   {alive + quit + "\nSigBlk:\t0004", GoesOn},
		"ignored":                   {alive + quit + "\nSigIgn:\t0004", GoesOn},
		"under a debugger":          {alive + quit + "\nTracerPid:\t19", GoesOn},
		"its core is being written": {alive + quit + "\nCoreDumping:\t1", GoesOn},
		"SIGTERM behind SIGUSR1":    {alive + "\nSigPnd:\t4200\nSigCgt:\t0200", Killed},
		"SIGCHLD, SIGTSTP":          {alive + "\nSigPnd:\t90000", GoesOn},
		"it ends by SIGKILL":        {"\nSigPnd:\t0\nShdPnd:\t0100", Dying},
	} {
		if got := fateOf([]byte(c.status)); got != c.want {
			t.Errorf("%s: %d, want %d", what, got, c.want)
		}
	}
}
