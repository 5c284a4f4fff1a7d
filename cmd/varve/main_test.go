package main

import "testing"

func TestHelperNames(t *testing.T) {
	for _, name := range []string{"mount.varve", "mount.mfsmount", "mount.fuse.mfsmount", "umount.fuse.varve"} {
		if use := rootFor(name).Name(); use != name {
			t.Errorf("%s runs %s", name, use)
		}
	}
	for name, want := range map[string]string{"mfsmount": "mfsmount", "varve": "varve", "mount": "varve"} {
		if use := rootFor(name).Name(); use != want {
			t.Errorf("%s runs %s, not %s", name, use, want)
		}
	}
}

// The arguments in the order and with the flags with which mount(8) calls a helper.
func TestHelperFlags(t *testing.T) {
	c := rootFor("mount.varve")
	c.SetArgs([]string{"mfsmaster:9421:/", "/mnt/varve", "-sfnv", "-o", "rw,_netdev,noatime,x-systemd.automount", "-t", "fuse.varve"})
	if err := c.Execute(); err != nil {
		t.Error(err)
	}
	c = rootFor("mount.varve")
	c.SetArgs([]string{"mfsmaster:9421:/", "/mnt/varve", "-f", "-o", "rw,bogus"})
	if err := c.Execute(); err == nil {
		t.Error("an unknown option is not refused")
	}
}

func TestHelpHasShortGroups(t *testing.T) {
	groups := map[string][]string{}
	for _, c := range root().Commands() {
		if !c.Hidden {
			groups[c.GroupID] = append(groups[c.GroupID], c.Name())
		}
	}
	for title, names := range groups {
		if title == "" || len(names) > 10 {
			t.Errorf("the group %q has %v", title, names)
		}
	}
}
