package systemd

import (
	"slices"
	"testing"
)

func TestUnitOf(t *testing.T) {
	for _, c := range []struct{ own, systemd, want string }{
		{"0::/system.slice/mnt-a\\x2db.mount\n", "0::/init.scope\n", `mnt-a\x2db.mount`},
		{"0::/system.slice/system-varve\\x2dmount.slice/varve-mount@mnt.service\n", "0::/init.scope\n", "varve-mount@mnt.service"},
		{"0::/user.slice/user-7.slice/user@7.service/app.slice/term.scope\n", "0::/init.scope\n", "user@7.service"},
		{"3:cpu:/\n1:name=systemd:/user.slice/session-4.scope\n0::/\n", "1:name=systemd:/init.scope\n", "session-4.scope"},
		{"0::/lxc/web/system.slice/_cpu.mount\n", "0::/lxc/web/init.scope\n", "cpu.mount"},
		{"1:name=systemd:/\n0::/system.slice/a.mount\n", "1:name=systemd:/\n0::/init.scope\n", "a.mount"},
		{"0::/\n", "0::/init.scope\n", ""},
		{"", "", ""},
	} {
		if got := unitOf(c.own, c.systemd); got != c.want {
			t.Errorf("%q: %q, want %q", c.own, got, c.want)
		}
	}
}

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
