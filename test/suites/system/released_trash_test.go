package system

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/json"
)

// The trash of a release has the same history three times: below trash/image all of it is in the master's image, below
// trash/changelog all is in the changelog after the image, and below trash/across the early removals are in the image
// and the late ones in the changelog. Each file has one line, "WHERE WHAT", by which the test finds it under any name.

// fillTrash makes what is to be removed.
const fillTrash = `put() { mkdir -p "$(dirname "$1")"; echo "${PWD##*/} $2" > "$1"; }
put tree/file file; put tree/a/b/deep deep; put $'tree/M\xfcller' latin1; put tree/a/owned owned; mkdir tree/empty
ln tree/file tree/a/link; ln -s ../file tree/a/symlink; mkfifo tree/pipe
chown -R 1001:1002 tree/a/b tree/a/owned; chmod 2750 tree/a/b; chmod 600 tree/a/owned
setfacl -m u:4002:r tree/file; setfacl -d -m g:4003:rx tree/a; setfattr -n user.note -v kept tree/a tree/a/owned
seq -f %099.0f 300 > tree/blocks; varve snapshot tree/blocks tree/a/snapshot
touch -d '2001-02-03 04:05:06.789 UTC' tree/a/b/deep tree/a/b
put versions/report.txt version1
put 'dated/notes (2020-01-02 03.04.05).txt' dated
put db/data data; put db/data-journal journal
put links/living living; ln links/living links/removed
put links/one/early both; mkdir links/two; ln links/one/early links/two/late
put remade/out/first first; put twice/out/first once
put old/sub/before before; put old/sub/after after; put old/sub/stays stays
put brief/file brief; varve trashtime set 10m brief/file
sync . $(find . -type f ! -name '* *')`

// removeEarly is the script with the first removals for a release's trash.
const removeEarly = `put() { echo "${PWD##*/} $2" > "$1"; sync "$1"; }
rm versions/report.txt; put versions/report.txt version2
put versions/new version3; mv versions/new versions/report.txt
rm dated/notes* db/data-journal links/removed links/one/early
rm -r remade/out; mkdir remade/out; put remade/out/second second; put remade/out/third third
rm -r twice/out; mkdir twice/out; put twice/out/second twice
rm old/sub/before`

// removeLate is the script with the removals that follow removeEarly after removalGap.
const removeLate = `rm -r tree
rm versions/report.txt
rm -r db
rm links/two/late remade/out/second brief/file
rm -r twice/out
mv old new; rm new/sub/after`

// trashSuffix ends the name of the file with a releasedTrash.
const trashSuffix = ".trash.json"

// releasedTrash is the trash as the released version itself has listed it.
type releasedTrash struct {
	Trees map[string][]string `json:"trees"` // the listing of trash/WHERE/tree before its removal
	Files []removedFile       `json:"files"`
}

// removedFile is a line of 'varve trash list --json'.
type removedFile struct {
	Name    string `json:"name"`
	Kind    string `json:"kind"`
	Ino     uint64 `json:"ino"`
	Mode    uint32 `json:"mode"`
	Uid     uint32 `json:"uid"`
	Size    uint64 `json:"size"`
	Removed int64  `json:"removed"`
	Expires int64  `json:"expires"`
}

// removedFiles lists what is in the trash, except directories.
func (c *cluster) removedFiles() []removedFile {
	c.t.Helper()
	var files []removedFile
	for line := range strings.Lines(c.tools(`varve trash list -r --json trash`)) {
		var f removedFile
		if err := json.Unmarshal([]byte(line), &f); err != nil {
			c.t.Fatalf("%s: %v", line, err)
		}
		if f.Kind != "directory" {
			files = append(files, f)
		}
	}
	return files
}

// The ways to restore from the trash. Each defines the shell function restore PATH-IN-TRASH DESTINATION.
const (
	restoreByTool = `restore() { varve trash restore "$1"; }`
	restoreByMove = `restore() { mkdir -p "$(dirname "$2")"; mv -T "$1" "$2"; }`
)

// TestReleasedTrash lists the trash that each release has left, and restores all of it.
func TestReleasedTrash(t *testing.T) {
	for _, name := range releases(t, trashSuffix) {
		var was releasedTrash
		if err := json.Unmarshal([]byte(readText(t, name+trashSuffix)), &was); err != nil {
			t.Fatal(err)
		}
		for _, way := range []struct {
			name, restore string
			restart       bool // so that this version reads the trash from an image of its own
		}{{"tool", restoreByTool, false}, {"mv", restoreByMove, false}, {"tool after a restart", restoreByTool, true}} {
			t.Run(filepath.Base(name)+"/"+way.name, func(t *testing.T) {
				c := openReleased(t, name)
				if way.restart {
					c.down()
					c.up()
				}
				c.compareTrash(was.Files)
				for where, tree := range was.Trees {
					c.tools(way.restore + "\nwhere=" + where + restoreHistory)
					compareListings(t, strings.Join(tree, "\n")+"\n", c.listingOf("trash/"+where+"/tree"))
				}
				for _, f := range c.removedFiles() {
					if !strings.Contains(f.Name, "/brief/") {
						t.Errorf("%s is still in the trash", f.Name)
					}
				}
			})
		}
	}
}

// compareTrash wants every file listed as the release has listed it, until its time is up, and then no longer.
// The time for which the cluster was off is added to all of them alike.
func (c *cluster) compareTrash(was []removedFile) {
	c.t.Helper()
	now := time.Now()
	var files []removedFile
	c.until(time.Minute, "the master has given up the files whose trash time is over", func() bool {
		files = c.removedFiles()
		return !slices.ContainsFunc(files, func(f removedFile) bool { return f.Expires < now.UnixNano() })
	})
	byExpiry := func(a, b removedFile) int { return cmp.Compare(a.Expires, b.Expires) }
	last := slices.MaxFunc(was, byExpiry)
	off := slices.MaxFunc(files, byExpiry).Expires - last.Expires
	if off < 0 || off > now.UnixNano()-last.Removed {
		c.t.Errorf("the trash is kept for %v more", time.Duration(off))
	}
	for _, want := range was {
		want.Expires += off
		same := func(f removedFile) bool { f.Name = want.Name; return f == want }
		if want.Expires > time.Now().UnixNano() && !slices.ContainsFunc(files, same) {
			c.t.Errorf("%+v is not in the list:\n%+v", want, files)
		}
	}
}

// restoreHistory brings back all that the history has removed below trash/$where.
const restoreHistory = `
T=$M/.trash/trash/$where; cd "trash/$where"
is() { [ "$(< "$1")" = "$where $2" ]; }
# having WHAT DIR... An emptied directory leaves the trash after a minute, which may be during a search.
having() { { command grep -rlx -D skip "$where $1" "${@:2}" 2>&1 || :; } | sed -E '/: (No such file or directory|Stale file handle)$/d'; }
# back WHAT DESTINATION
back() { local from; from=$(having "$1" "$T/${2%%/*}"*); restore "$from" "$2"; is "$2" "$1"; }

restore "$T/tree" "$PWD/tree"
[ tree/file -ef tree/a/link ]

is "$T/versions/report.txt" version3
for version in version1 version3 version2; do back $version versions/report.txt; mv versions/report.txt versions/$version; done

restore "$(having dated "$T/dated")" dated/notes; is dated/notes* dated

restore "$T/db" "$PWD/db"; is db/data data
[ ! -e db/data-journal ]; back journal db/data-journal

back living links/removed; [ links/living -ef links/removed ]; [ $(stat -c %h links/living) = 2 ]
for name in one/early two/late; do restore "$T/links/$name" links/$name; is links/$name both; done
[ links/one/early -ef links/two/late ]; [ $(stat -c %h links/one/early) = 2 ]

back second remade/out/second; is remade/out/third third
back first remade/out/first

back twice twice/out/second
back once twice/out/first

back after new/sub/after; is new/sub/stays stays
back before new/sub/before`
