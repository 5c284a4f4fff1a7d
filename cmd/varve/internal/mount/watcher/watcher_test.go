package watcher

import (
	"slices"
	"testing"
)

func TestOthersRun(t *testing.T) {
	const watchers = " 71 varve-shutdown-90.scope stop running\n102 varve-shutdown-412.scope stop running\n" +
		"103 networking.service stop waiting\n  5 running.service stop waiting\n"
	if othersRun(watchers) || othersRun("") {
		t.Error("watchers wait for each other, or for units that wait for them")
	}
	if !othersRun(watchers + "110 app.service stop running") {
		t.Error("a service that is stopping is not waited for")
	}
}

func TestScopeArgs(t *testing.T) {
	args := scopeArgs(7, "/mnt/a-\xff", "", `mnt-a\x2d.mount`)
	want := []string{`--property=After=mnt-a\x2d.mount`, `--property=After=mnt-a\\x2d.mount`, "/proc/7/exe"}
	if !slices.Equal(args[len(args)-len(want):], want) || slices.Contains(args, "--property=After=") {
		t.Errorf("%q", args)
	}
}
