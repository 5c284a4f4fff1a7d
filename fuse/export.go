package fuse

import (
	"context"
	"os"
	"strings"
	"time"
)

// exportEvery is how often a mount looks whether the kernel's NFS server exports it.
const exportEvery = 10 * time.Second

// watchExports logs an error each time the mount comes to be exported with delegations. The kernel grants those by
// itself, as leases, and does not tell the mount, which so cannot recall them for other mounts.
func (s *Server) watchExports(ctx context.Context) {
	tick := time.NewTicker(exportEvery)
	defer tick.Stop()
	for said := false; ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		unsafe := exported(procText("/proc/fs/nfs/exports"), s.dir) && procText("/proc/sys/fs/leases-enable") == "1\n" &&
			!strings.Contains(procText("/proc/fs/nfsd/versions"), "-4 ")
		if unsafe && !said {
			s.log.Error("the kernel's NFS server exports this mount with delegations: NFSv4 clients can read old data and "+
				"get locks that other mounts hold; set the sysctl fs.leases-enable to 0 and restart the NFS server", "dir", s.dir)
		}
		said = unsafe
	}
}

// procText is empty where the kernel has no such file.
func procText(name string) string {
	text, _ := os.ReadFile(name)
	return string(text)
}

// exported says whether the kernel's table of the exports that are in use has dir, or a directory below it.
func exported(table, dir string) bool {
	for line := range strings.Lines(table) {
		path, _, _ := strings.Cut(line, "\t")
		if strings.HasPrefix(unescapeMount(path)+"/", dir+"/") {
			return true
		}
	}
	return false
}
