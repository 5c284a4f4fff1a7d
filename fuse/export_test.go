package fuse

import "testing"

func TestExported(t *testing.T) {
	const table = "# Version 1.1\n# Path Client(Flags) # IPs\n/mnt\t*(ro,v4root)\n/mnt/a\\040b/sub\t10.0.0.0/24(rw,fsid=17)\n/mnt/varve2\t*(rw)\n"
	for dir, want := range map[string]bool{"/mnt/a b": true, "/mnt/varve2": true, "/mnt/varve": false, "/mnt/a b/sub/deep": false} {
		if exported(table, dir) != want {
			t.Errorf("%s: want %v", dir, want)
		}
	}
}
