package systemd

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// TestUpgradeAndBack follows docs/operating/upgrades.md from the last release, under writers: half way and back, then
// all the way, and back but for the voters. The metalogger's host has a chunkserver, too, and only some hosts have varve-mfs.
func TestUpgradeAndBack(t *testing.T) {
	s, m := NewSite(t), readManual(t)
	release := slices.Max(slices.Collect(maps.Keys(testbed.Releases)))
	s.OfferRelease(release)
	seeds.Run(t, func(t *testing.T, seed uint64) {
		c := bootSix(s, seed)
		for i := range m.install {
			for _, lacking := range []string{" status --wait", " check-config"} { // 0.6.0 has neither
				m.install[i] = strings.ReplaceAll(m.install[i], "varve"+lacking, newProgram+lacking)
			}
		}
		c.deploy(m.install, release)
		c.host("metalogger").Run("systemctl enable --now varve-chunkd")
		for _, name := range []string{"master2", "client"} {
			c.host(name).Run("apt-get install -y /share/" + release + "/varve-mfs_*.deb")
		}
		c.master1.Run("cp -r /share/new new; cp -r /share/" + release + " old")
		c.startWriters()

		roll := func(what, block string, upgraded ...string) {
			t.Helper()
			c.step(what)
			c.master1.Paste(m.upgrade[0] + block + "[ $? = 0 ]") // bash -e ignores a failure before &&
			c.awaitWrites()
			c.checkVersions(release, upgraded)
			c.verify()
		}
		c.lead("master1")
		roll("upgrade all voters but one", m.upgrade[1], "metalogger", "master2")
		c.lead("master2")
		c.awaitWrites()
		roll("take them back, though one has led", m.back[0])

		c.step("stop at settings that the new version refuses")
		metalogger := c.host("metalogger")
		metalogger.Run("echo 'misspelt = 1' >> /etc/varve/varve.toml")
		if out, err := c.master1.Try(m.upgrade[0] + m.upgrade[1]); err == nil || !strings.Contains(out, "misspelt") {
			t.Fatalf("%v: %s", err, out)
		}
		c.awaitWrites()
		st := c.status()
		if slices.ContainsFunc(st.Masters, func(v wire.MasterStatus) bool { return v.Version != release }) {
			t.Fatalf("the upgrade has gone on: %+v", st.Masters)
		}
		metalogger.Run("sed -i /misspelt/d /etc/varve/varve.toml; dpkg --configure -a")

		roll("upgrade them again", m.upgrade[1], "metalogger", "master2")
		servers := []string{"metalogger", "master2", "master1", "chunk1", "chunk2"}
		roll("upgrade the other servers", m.upgrade[2], servers...)
		roll("upgrade the client", m.upgrade[3], append(servers, "client")...)

		c.step("cut the power")
		c.cutAll()
		c.bootAll()
		c.master1.Paste(m.wait[0])
		c.awaitWrites()
		c.client.Run("systemctl stop writers")
		roll("take the client and the chunkservers back", m.back[1], "metalogger", "master2", "master1")
		t.Logf("%d promises were kept", len(c.kept))
	})
}

// lead makes a master the leader.
func (c *sixMachines) lead(name string) {
	c.t.Helper()
	if c.leader() != name {
		c.master1.Run(newProgram + " master handover")
	}
	if got := c.leader(); got != name {
		c.t.Fatalf("%s leads, not %s", got, name)
	}
}

// checkVersions checks that the packages and running programs are the new version on the upgraded hosts, and the
// release on the others.
func (c *sixMachines) checkVersions(release string, upgraded []string) {
	c.t.Helper()
	versions, st := map[string][]string{}, c.status()
	for _, m := range st.Masters {
		versions[m.Name] = append(versions[m.Name], m.Version)
	}
	for _, s := range st.Servers {
		versions[s.Name] = append(versions[s.Name], s.Version)
	}
	for _, m := range st.Mounts {
		if m.State == "connected" {
			versions[m.Host] = append(versions[m.Host], m.Version)
		}
	}
	for _, h := range c.Hosts {
		running := versions[h.Name]
		installed := strings.Fields(h.Run(`dpkg-query --show --showformat '${Version}\n' 'varve*'`))
		isNew, hasMFS := slices.Contains(upgraded, h.Name), h.Name == "master2" || h == c.client
		wrong := func(version string) bool { return (version != release) != isNew }
		if len(running) == 0 || (len(installed) == 2) != hasMFS ||
			slices.ContainsFunc(slices.Concat(running, installed), wrong) {
			c.t.Fatalf("%s (upgraded: %v) has the packages %v, and runs %v", h.Name, isNew, installed, running)
		}
	}
}
