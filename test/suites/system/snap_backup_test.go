package system

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/varvefs/varve/test/rig/testbed"
)

// backupCase has the tree $M/projects, and runs the recipes of the manual with $B for /backup.
type backupCase struct {
	*cluster
	backup string
}

func newBackupCase(t *testing.T, tools ...string) backupCase {
	needTool(t, tools...)
	c := backupCase{start(t), t.TempDir()}
	c.sh(`mkdir -p $M/projects/film; cd $M/projects/film; echo old > cut; seq 50000 > same; ln same ../linked
		ln -s same symlink; truncate -s 3M sparse; install -m 4755 same suid`)
	return c
}

// recipe returns the code block of the manual that contains word.
func (c backupCase) recipe(word string) string {
	page, err := os.ReadFile(testbed.Source + "/docs/operating/reading-snapshots.md")
	c.must(err)
	for i, block := range strings.Split(string(page), "```") {
		if _, text, _ := strings.Cut(block, "\n"); i%2 == 1 && strings.Contains(text, word) {
			return strings.NewReplacer("/mnt/varve", c.mnt, " /backup", " "+c.backup).Replace(text)
		}
	}
	c.t.Fatalf("the manual has no block with %q", word)
	return ""
}

// backUp takes a new snapshot, and runs the manual's code block that contains word.
func (c backupCase) backUp(word string) string {
	c.t.Helper()
	frame := fmt.Sprintf("varve() { %s \"$@\"; }\n%s", program, c.recipe("snap create"))
	return c.sh(strings.Replace(frame, "# back up", c.recipe(word)+"#", 1))
}

func TestSnapsWithRsyncAndTar(t *testing.T) {
	c := newBackupCase(t, "rsync", "tar")
	c.backUp("rsync")
	c.backUp("tar ")
	c.sh(`cd ` + c.backup + `; tar -C $M/projects -df *.tar; echo newer > $M/projects/film/cut`)
	if out := c.backUp("rsync"); strings.Count(out, ">f") != 1 {
		t.Errorf("one file has changed, and rsync says:\n%s", out)
	}
	c.sh(`cd ` + c.backup + `; diff -r projects $M/projects; test projects/linked -ef projects/film/same
		test -u projects/film/suid`)
}

func TestSnapsWithRestic(t *testing.T) {
	if !snapReaders {
		t.Skip("make snap-readers runs it")
	}
	c := newBackupCase(t, "restic")
	t.Setenv("RESTIC_PASSWORD", "test")
	t.Setenv("RESTIC_CACHE_DIR", t.TempDir())
	c.sh(`restic init -r ` + c.backup + `/restic`)
	c.backUp("restic")
	c.sh(`echo new > $M/projects/film/cut`)
	out := strings.Join(strings.Fields(c.backUp("restic")), " ")
	if !strings.Contains(out, "Files: 0 new, 1 changed, 4 unmodified") {
		t.Errorf("one file has changed, and restic says: %s", out)
	}
	c.sh(`cd ` + c.backup + `; restic -r restic restore latest -t out; diff -r out $M/projects; [ out/linked -ef out/film/same ]`)
}

func TestSnapsWithReleasedMounts(t *testing.T) {
	c := start(t)
	for _, release := range testbed.ReleasesSince("0.1.0") {
		_, c.Program = testbed.Released(t, release)
		old := c.second()
		c.Program = program
		c.sh(fmt.Sprintf(`mkdir -p %[1]s/%[2]s/root; cd %[1]s/%[2]s; R=$M/%[2]s/root
			exec 3> root/file; echo old >&3; %[3]s snap create $R s; echo new >&3; exec 3>&-
			if [[ %[2]s < 0.4 ]]; then test ! -e root/.snapshot; else grep old root/.snapshot/s/file; fi
			[ "$(cat $R/.snapshot/s/file $R/file)" = $'old\nold\nnew' ]; rm root/file
			for i in $(seq 8); do mkdir x root/x; rmdir x root/x; fails rmdir root; done`, old, release, program))
	}
}
