package systemd

import "testing"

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
