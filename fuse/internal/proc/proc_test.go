package proc

import (
	"runtime"
	"syscall"
	"testing"
)

func TestLooks(t *testing.T) {
	for line, want := range map[string]bool{
		"": false, "running": false, "-1 0x7ffc 0x7f55": false,
		"332 0xffffff9c 0x7f 0x100 0xfff 0x7f 0x0 0x7ffc1200f000 0x7f5":  true,  // statx
		"257 0xffffff9c 0x7f 0x80000 0x0 0x0 0x0 0x7ffc1200f000 0x7f5":   true,  // openat
		"257 0xffffff9c 0x7f 0x80241 0x1a4 0x0 0x0 0x7ffc1200f000 0x7f5": false, // with O_CREAT
		"258 0xffffff9c 0x7f 0x1ed 0x0 0x0 0x0 0x7ffc1200f000 0x7f5":     false, // mkdirat
		"2 0x7f00 0x0 0x0 0x0 0x0 0x0 0x7ffc1200f000 0x7f5":              true,  // open
		"2 0x7f00 0x41 0x1ff 0x0 0x0 0x0 0x7ffc1200f000 0x7f5":           false, // with O_CREAT
		"xyz 0xffffff9c 0x7f 0x80241 0x1a4 0x0 0x0 0x7ffc11 0x7f":        false,
	} {
		if got := looks(line); got != want && runtime.GOARCH == "amd64" {
			t.Errorf("%q: %v", line, got)
		}
	}
}

func TestCallIn(t *testing.T) {
	const rest = " 0x0 0x0 0x0 0x7ffc1200f000 0x7f5"
	for line, want := range map[string]Call{
		"": Unknown, "0 0x0 0x0 0x0 0x0 0x0 0x0 0x0 0x0": Unknown, // a thread of the kernel
		"257 0xffffff9c 0x7f 0x80241" + rest: Repeatable, // openat with O_CREAT
		"257 0xffffff9c 0x7f 0x80000" + rest: Other,
		"280 0xffffff9c 0x7f 0x0" + rest:     Repeatable, // utimensat
		"280 0x3 0x0 0x0" + rest:             Pathless,   // futimens
		"5 0x3 0x7f 0x0" + rest:              Other,      // fstat and bind would return ESTALE
		"49 0x3 0x7f 0x6e" + rest:            Other,
	} {
		if got := callIn(line); got != want && runtime.GOARCH == "amd64" {
			t.Errorf("%q: %v, want %v", line, got, want)
		}
	}
}

func TestFate(t *testing.T) {
	status := func(memory, pending string) string {
		return "Name:\tSigPnd:\\nSigPnd:\t0100\nState:\tS (sleeping)\nGroups:\t1 2 3\n" + memory + "Threads:\t1\nSigQ:\t0/96364\nSigPnd:\t" + pending + "\nSigCgt:\t0000000000004200\n"
	}
	const memory = "VmPeak:\t    3060 kB\nVmSize:\t    3060 kB\n"
	for _, c := range []struct {
		what, status string
		want         Fate
	}{
		{"nothing", status(memory, "0000000000000000"), GoesOn},
		{"SIGUSR1 and SIGTERM, which it handles", status(memory, "0000000000004200"), GoesOn},
		{"SIGKILL", status(memory, "0000000000000100"), Killed},
		{"SIGKILL and SIGTERM", status(memory, "0000000000004100"), Killed},
		{"a real-time signal too", status(memory, "8000000000000100"), Killed},
		{"it ends", status("", "0000000000000000"), Exiting},
		{"it ends and is killed", status("", "0000000000000100"), Killed},
		{"not to be seen", "", GoesOn},
		{"something else", "Name:\ta\nSigPnd\n", GoesOn},
	} {
		if got := fateOf([]byte(c.status)); got != c.want {
			t.Errorf("%s: %d, want %d", c.what, got, c.want)
		}
	}
	if got := FateOfThread(uint32(syscall.Gettid())); got != GoesOn {
		t.Errorf("this thread: %d", got)
	}
}
