package systemd

import (
	"regexp"
	"strings"
	"testing"

	"github.com/varvefs/varve/test/rig/seeds"
)

// TestRebootsAndPowerCuts deploys the six machines by the manual. Under writers it reboots each one, switches all off
// by the manual, and cuts their power. No call fails, no closed file is lost by a shutdown, and no synced one by a cut.
func TestRebootsAndPowerCuts(t *testing.T) {
	s, m := NewSite(t), readManual(t)
	seeds.Run(t, func(t *testing.T, seed uint64) {
		c := bootSix(s, seed)
		if out := c.deploy(m.install, "new"); strings.Contains(out, "PROBLEM") || strings.Count(out, " up ") != 2 {
			t.Fatalf("the new cluster is not as the manual says:\n%s", out)
		}
		c.startWriters()
		whole := func() {
			t.Helper()
			c.master1.Paste(m.wait[0])
			c.awaitWrites()
		}
		for _, i := range c.rand.Perm(len(c.Hosts)) {
			whole()
			c.reboot(c.Hosts[i])
		}

		whole()
		c.step("switch all off")
		// The condition of the manual's wait loop must hold while the mount exists.
		c.master1.Run(regexp.MustCompile(`while (.*?); do`).FindStringSubmatch(m.off[0])[1])

		_, _ = c.master1.bash("set +e\n" + m.off[0]) // the shutdowns may end ssh and the shell
		for _, h := range c.Hosts {
			h.AwaitOff()
		}
		c.bootAll()
		whole()

		for range 2 {
			c.step("cut the power")
			c.cutAll()
			c.bootAll()
			whole()
		}
		c.verify()
		t.Logf("%d promises were kept", len(c.kept))
	})
}

// reboot reboots a host. While a server is off, all files can be read and written, and no other one may go down.
func (c *sixMachines) reboot(h *Host) {
	c.t.Helper()
	c.step("reboot " + h.Name)
	h.PowerOff()
	if h != c.client {
		c.awaitWrites()
		c.verify()
		asker := c.master1
		if h == asker {
			asker = c.host("master2")
		}
		if out, err := asker.Try("varve status --wait --timeout 5s"); err == nil {
			c.t.Fatalf("while %s is off: %s", h.Name, out)
		}
	}
	h.Boot()
	if h == c.client {
		c.verify()
	}
}
