package system

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// TestReleasedSnaps reads the snapshots, mirrors and streams of each release that has them, and goes on with them.
func TestReleasedSnaps(t *testing.T) {
	for _, name := range releases(t, ".txt") {
		if !strings.Contains(readText(t, name+".txt"), `"snaps/image"`) {
			continue
		}
		t.Run(filepath.Base(name), func(t *testing.T) {
			c := openReleased(t, name)
			far := newCluster(t, farArgs...)
			c.sh(fmt.Sprintf("cp -a %s/%s/. %s", c.Dir, farSite, far.Dir))
			c.tools(c.inSnaps("image", far) + checkSnaps + c.inSnaps("changelog", far) + checkSnaps)
			c.down() // this version writes an image
			c.up()
			far.up()
			for _, where := range []string{"image", "changelog"} {
				c.tools(c.inSnaps(where, far) + checkSnaps + "local=" + t.TempDir() + continueSnaps + checkTenant)
			}
		})
	}
}

// farSite is the subdirectory of a stored cluster that holds the second cluster, from which its mirrors pull.
const farSite = "far"

// farArgs start the second cluster, with the segments and containers of a large disk.
var farArgs = []string{"--servers", "1", "--goal", "1", "--limit", "4GiB"}

// inSnaps begins a script that works on the snapshots of the image or the changelog.
func (c *cluster) inSnaps(where string, far *cluster) string {
	return fmt.Sprintf(`config=%q farConfig=%q where=%s; far=%q/$where
mkdir -p "$M/snaps/$where"; cd "$M/snaps/$where"
keyed() { varve "$@" --config "$config"; }
tree() (cd "$1"; { find . -mindepth 1 -printf '%%p %%M %%U %%T@ %%l\n'; find . -type f -printf '%%p %%n\n' -exec cksum {} +; } | LC_ALL=C sort
  getfattr -d linked)
`, c.Config(), far.Config(), where, far.mnt)
}

// fillSnaps makes two snapshots with a hold, their streams, a mirror of those, and a mirror that pulls.
const fillSnaps = `
mkdir -p source/dir; seq -f %099.0f 900 > source/dir/changed; echo gone > source/removed; ln source/dir/changed source/linked
ln -s dir source/$'M\xfcller'; setfattr -n user.a -v one source/linked; truncate -s 65M source/sparse; echo end >> source/sparse
varve snap create source one; tree source > one.txt
echo two | dd of=source/linked bs=4096 seek=3 conv=notrunc status=none; setfattr -n user.a -v two source/linked
rm source/removed; mv source/dir source/moved; echo new > source/moved/new; truncate -s 5 source/sparse
varve snap create source two; tree source > two.txt; varve snap hold source one --as audit
keyed send source one --out one.varve; keyed send source two --since one --out two.varve
keyed receive "$PWD/received" one.varve; keyed receive "$PWD/received" two.varve
cp -a source $far; varve client add site-$where --path /$where --mirror --out credential --config $farConfig
keyed mirror add "$PWD/pulled" --from credential --every 1d --keep 100d; keyed mirror sync pulled
echo three >> source/linked; sync source/linked .
`

const checkSnaps = `
for snap in one two; do tree source/.snapshot/$snap | diff $snap.txt -; tree received/.snapshot/$snap | diff $snap.txt -; done
for mirror in received pulled; do tree $mirror | diff two.txt -; fails touch $mirror/x; done
(fails varve snap remove source one) 2>&1 | grep audit
`

const continueSnaps = `
keyed receive "$PWD/again" one.varve; keyed receive "$PWD/again" two.varve; tree again | diff two.txt -
varve inspect stream one.varve two.varve --extract . --to $local; tree $local | diff two.txt -
varve snap create source three; keyed send source three --since two | keyed receive "$PWD/received"
echo three >> $far/linked; varve client rotate site-$where --out $local/credential --config $farConfig # its port may differ now
keyed mirror set pulled --from $local/credential; keyed mirror sync pulled; keyed mirror verify pulled
diff <(tree source) <(tree received); diff <(tree $far) <(tree pulled)
varve snap restore source one; cmp source/dir/changed source/.snapshot/one/linked
`

// fillTenant makes a credential with limits that follows another one, and a snapshot with a quota and a mirror in it.
const fillTenant = `
mkdir -p tenant/limited; varve quota set --inodes 55 tenant/limited; keyed receive "$PWD/tenant/mirror" one.varve
keyed client add left-$where --path /snaps/$where/tenant --out left.credential; varve snap create tenant above
keyed client revoke left-$where
keyed client add next-$where --path /snaps/$where/tenant --read-limit 7MB/s --ops-limit 4321 --out next.credential
rmdir tenant/limited; sync . *.credential
`

// checkTenant checks what fillTenant has made. It does nothing for releases before 0.5.0.
const checkTenant = `
[ -e tenant ] || exit 0
keyed client list | grep next-$where | grep -E '4,?321'
tree tenant/.snapshot/above/mirror | diff one.txt -
varve snap restore tenant above limited; varve quota get --json tenant/limited | grep -w 55
`
