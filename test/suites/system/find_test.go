package system

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// TestFindAndRemove has the cases of 'varve find', 'rm' and 'expire' that random trees do not.
func TestFindAndRemove(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1", "--sync", "quorum")
	words := fmt.Sprintf(`O=%s T=%s
		same() { diff <(sort) <(printf '%%s\n' "$@" | sort); }
		old() { touch -h -d '-10 days' "$@"; }
		`, c.second(), t.TempDir())
	for name, script := range map[string]string{
		"writes that the master has not seen": `
			echo 1 >idle; echo 1 >own; echo 1 >written; echo 1 >touched; echo 1 >aged; old idle own written touched; sync .
			here=$O${PWD#$M}
			exec 3>>own 4>>$here/written 5>>$here/touched
			echo more >&3; echo more >&4; touch $here/touched; old $here/aged; mkdir $here/new
			varve find . --size +2c --type f | same ./own ./written
			varve find . --mtime +5 --delete --print | same ./idle ./aged
			ls $here | same new own touched written`,
		"an open file and other caches": `
			mkdir -p d/e; echo text >d/e/f; here=$O${PWD#$M}; ls -lR $here >/dev/null
			exec 3<$here/d/e/f
			varve trashtime set -r 0 d
			fails varve rm -r d 2>$T/err; grep -e --allow-permanent $T/err; test -f d/e/f
			varve rm -r --allow-permanent d
			fails stat $here/d/e/f; fails stat d; grep text <&3
			mkdir $here/d; test -d d`,
		"mount points": `
			mkdir -p d/tmp d/bind other; touch d/tmp/hidden d/bind/hidden d/f other/shown
			unshare --mount bash -euo pipefail -c "$(declare -f varve same fails)"'
				mount -t tmpfs none d/tmp; mount --bind other d/bind; touch d/tmp/foreign
				varve find d --xdev | same d d/f d/tmp d/bind
				fails varve find d; fails varve rm -r d
				ls d/tmp d/bind | same d/bind: shown "" d/tmp: foreign
				mount -o remount,bind,ro d/bind; fails varve rm d/bind/shown; fails varve find d/bind --delete'
			find . -type f | same ./d/tmp/hidden ./d/bind/hidden ./other/shown`,
		"a file that is bound over itself": `
			mkdir -p 'r t'/{proc,d}; touch 'r t'/{varve,d/f,d/g,d/h}
			unshare --mount bash -euo pipefail -c "$(declare -f varve fails)"'
				cd "r t"; mount --bind -o ro d/f d/f; mount --rbind /proc proc; mount --bind $0 varve
				fails varve rm d/f 2>$1; grep "is a mount point" $1; varve rm d/g
				fails chroot . /varve rm d/f 2>$1; grep "is a mount point" $1; chroot . /varve rm d/h' ` + program + ` $T/bound
			ls 'r t/d' | same f`,
		"a top that --exclude matches": `
			mkdir -p tmp/.git; touch tmp/f
			fails varve find tmp --exclude 'tmp*' --delete 2>$T/err; grep 'own name' $T/err
			cd tmp; varve find . --exclude '.*' | same . ./f`,
		"the reader of --print has gone": `
			mkdir d; touch d/{1..9}; mkfifo $T/unread; exec 4<>$T/unread 3>$T/unread 4<&-
			fails varve find d --type f --delete --print >&3 2>$T/err
			eval "$(sed -n 's/.* or more; to undo: //p' $T/err)"; ls d | same {1..9}
			varve rm -r d >&3 2>$T/err
			eval "$(sed -n 's/.*; to undo: //p' $T/err)"; ls d | same {1..9}`,
		"symbolic links": `
			mkdir d e; touch d/f; ln -s d link; ln -s ../d e/link
			varve find link | same link; varve find link/ | same link/ link/f
			fails varve rm -r link/; fails varve rm -r .; fails varve rm -r d/..; fails varve rm d; fails varve rm absent
			varve rm -rf link e absent; find . | same . ./d ./d/f`,
		"snapshots, classes and the trash": `
			mkdir -p d/e; touch d/e/f d/g; varve goal set 2 d/g; varve snap create d one
			varve find d --class 2 | same d/g
			varve find d --class 2 --json | grep '^{"path":"d/g","type":"f","size":0,"mode":"06..",.*"class":"2"}$'
			fails varve find d --class none
			fails varve rm -r d/.snapshot/one/e; fails varve rm -r d
			varve find d/.snapshot | same $(find d/.snapshot); varve find d/.snapshot --name f | same d/.snapshot/one/e/f
			trash=$M/.trash${PWD#$M}
			varve find $trash --type f | same $trash/d/e/f $trash/d/g; fails varve rm -r $trash/d; test -f $trash/d/g`,
		"expiry": `
			mkdir -p 'a b'/{empty,full,keep} mine; touch 'a b'/{full/{old,new},keep/old} mine/old $T/old; ln -s mine link
			old 'a b'/*/old 'a b'/* 'a b' mine/old $T/old
			echo "'$PWD/a b' --mtime +7 --exclude keep # a comment" >$T/rules
			{ cat $T/rules; echo "--name '*.tmp'"; } >$T/wrapped; fails varve expire $T/wrapped
			echo "$PWD --mtime +7 -h" >$T/help; fails varve expire $T/help
			varve expire --dry-run $T/rules | grep full/old; test -f 'a b/full/old'
			{ echo "$T --mtime +7"; echo "$PWD/link/. --mtime +7"; echo "$PWD/absent --mtime +7"; cat $T/rules; } >$T/more
			fails varve expire $T/more; test -f $T/old
			for top in link link/ mine/old; do
				echo "$PWD/$top --mtime +7" >$T/one; fails varve expire $T/one 2>$T/err; grep 'name the directory' $T/err
			done
			find . | same . './a b'{,/full,/full/new,/keep,/keep/old} ./mine ./mine/old ./link
			varve expire $T/rules | grep 'removed 0 names'`,
	} {
		t.Run(name, func(t *testing.T) {
			c, dir := *c, strings.NewReplacer(" ", "-", ",", "").Replace(name)
			c.t = t
			c.must(os.Mkdir(c.mnt+"/"+dir, 0o755))
			c.tools(words + "cd " + dir + script)
		})
	}
	t.Run("a program that names no mount points", func(t *testing.T) {
		c := *c
		c.t = t
		c.tools("mkdir -p p/{config,'a b'/secret}; touch p/{f,config/kept,'a b'/secret/masked}")
		t.Cleanup(func() { c.tools("umount p/config 'p/a b/secret'") })
		c.tools("mount --bind -o ro p/config p/config; mount -t tmpfs none 'p/a b/secret'")
		tree, err := admin.OpenTree(t.Context(), c.mnt+"/p")
		c.must(err)
		defer tree.Close()
		var found, mounts []string
		each := func(r *wire.FindReply) error {
			for dir, name := range r.Paths() {
				found = append(found, dir+name)
			}
			mounts = append(mounts, r.Mounts...)
			return nil
		}
		args := wire.FindArgs{Kinds: []inode.Kind{inode.File}, Paths: true}
		c.must(tree.Find(t.Context(), args, each))
		c.must(tree.Delete(t.Context(), args, each))
		if slices.Sort(mounts); !slices.Equal(found, []string{"f", "f"}) ||
			!slices.Equal(mounts, []string{"a b/secret", "a b/secret", "config", "config"}) {
			t.Errorf("found and removed %q, and passed over %q", found, mounts)
		}
	})
}
