package mount

import (
	"strings"
	"testing"
)

func TestHelperArguments(t *testing.T) {
	for _, c := range []struct{ source, options, master, path, rest string }{
		{"mfsmaster:9421:/", "rw,_netdev", "mfsmaster:9421", "/", "fsname=mfsmaster:9421:/,rw,_netdev"},
		{"mfsmaster:", "", "mfsmaster:9421", "/", "fsname=mfsmaster:"},
		{"mfsmaster:/logs", "ro", "mfsmaster:9421", "/logs", "fsname=mfsmaster:/logs,ro"},
		{"[fd00::1]:9999:/logs", "ro", "[fd00::1]:9999", "/logs", "fsname=[fd00::1]:9999:/logs,ro"},
		{"mfsmount", "mfsmaster=m1,ro,mfssubfolder=/a", "m1:9421", "/a", "fsname=mfsmount,ro"},
	} {
		a := arguments{options: c.options}
		if err := a.readHelper([]string{c.source, "/mnt/varve"}); err != nil {
			t.Errorf("%s: %v", c.source, err)
			continue
		}
		if strings.Join(a.masters, " ") != c.master || a.path != c.path || a.options != c.rest || a.dir != "/mnt/varve" {
			t.Errorf("%s -o %s: master %q, path %q, options %q", c.source, c.options, a.masters, a.path, a.options)
		}
	}
	if err := new(arguments).readHelper([]string{"[:/", "/mnt/varve"}); err == nil {
		t.Error("a source without a host is not refused")
	}
}
