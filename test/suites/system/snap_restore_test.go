package system

import (
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/seeds"
)

// restoreWords has "equal A B", which compares all that a restore promises, and "says TEXT COMMAND...", which must
// fail.
const restoreWords = `
	describe() (
		cd "$1"; find . -printf '%p %y %m %U:%G %T@ %s %b %l %n\n' | sort
		find . ! -type d -printf '%p %i\n' | sort | awk '{ if (!($NF in first)) first[$NF] = $1; print $1, first[$NF] }'
		find . -type f -size -9M -exec cksum {} + | sort; find . -print0 | sort -z | xargs -0 getfattr -hd -m -
	)
	equal() { local a b; a=$(describe "$1"); b=$(describe "$2"); diff <(echo "$a") <(echo "$b"); }
	says() { local text=$1 out; shift; if out=$("$@" 2>&1) || ! grep -q -- "$text" <<< "$out"; then echo "$*: $out"; return 1; fi; }
`

func TestSnapRestore(t *testing.T) {
	c, words := startForUsers(t)
	words += restoreWords
	c.sh(words + `mkdir -p p/{gone/sub,moved/in,kind,acl} outside; cd p
		for f in f same sly gone/sub/f moved/in/f kind/f tofile $'\xff\e'; do echo "old $f" > "$f"; done
		ln f gone/link; ln same gone/same; ln -s f sym; mkfifo fifo; touch -d 2020-01-01 twin1 twin2
		head -c 2M /dev/urandom | tee dense > big; printf x | dd of=big bs=1 seek=200M status=none
		setfacl -m u:7:rx,d:u:8:r acl f 2>/dev/null || true; setfattr -n user.a -v 1 acl; chown 3:4 kind/f
		$V snap create . s; S=.snapshot/s; kept=$(stat -c %i same moved); $V dirinfo . | tail -n +2 > ../info

		echo new | tee f >> dense; rm -r gone kind tofile fifo $'\xff\e'; ln -s ../outside kind; mkdir -p tofile/d new; mv moved new/there
		echo new > new/there/in/f; echo made > new/f; ln -sf same sym; ln -f twin1 twin2; setfacl -b acl; setfattr -n user.b -v 2 acl
		truncate -s 2 sly; truncate -r $S/sly sly; touch -r $S/sly sly; printf y | dd of=big bs=1 seek=70M status=none
		$V snapshot --links $S ../clone; equal $S ../clone; $V dirinfo $S | tail -n +2 | diff - ../info
		cp --reflink=auto $S/dense ../shared; cmp $S/dense ../shared; $V fileinfo --json ../shared | grep -q '"shared":true'
		$V filepaths $S/f | grep -qx p/.snapshot/s/gone/link; says 'cannot be changed' $V goal set 2 $S/f

		before=$(describe .)
		says 'no such name' $V snap restore . s f typo; says 'not in this' $V snap restore . s ../outside
		says 'without the directory' $V snap restore ../p s p/f
		says 'no directory any more' $V snap restore . s kind/f; $V snap restore -n . s | sed '$d' > ../dry
		test "$before" = "$(describe .)"
		$V snap restore . s | sed '$d' | diff - ../dry; equal $S .; cmp -n 3M $S/big big; cmp -i 200M $S/big big
		test "$kept" = "$(stat -c %i same moved)"; test -z "$(ls ../outside)"
		grep -qx new $M/.trash/p/f; grep -qx made $M/.trash/p/new/f; $V snap restore . s | grep -qx 'nothing to restore'

		rm -r moved sym; echo new > sly; echo made > made
		$V snap restore . s $PWD/moved/in/f; equal $S/moved moved; test ! -L sym
		$V snap restore --keep-added --keep-changed . s; test -L sym; grep -qx new sly; test -e made
		$V trashtime set 0 made; $V flags set immutable sly; mkdir root; $V snap create root r; rm fifo
		says 'restored: 3' $V snap restore . s; test -p fifo; test -e made
		$V flags clear immutable sly; $V snap remove root r; $V snap restore --force . s; equal $S .

		rm big; $V quota set --size 1MiB .; says quota $V snap restore . s; $V quota remove .
		cd $M; $V snap create . all; rm -r clone; chmod 700 .; touch p/more; $V snap restore . all; equal .snapshot/all .`)

	c.sh(words + `mkdir -p home/{ann,bob}; echo old | tee home/{ann,bob}/f home/ann/{roots,secret}; chmod 711 home
		chmod 600 home/ann/secret; chown 1001:1001 home/ann{,/f}; $V snap create home h; echo new | tee home/{ann,bob}/f
		as 1001 $V snap restore home h ann; grep -qx old home/ann/f
		says denied as 1001 $V snap restore home/bob h; grep -qx new home/bob/f
		rm home/ann/{roots,secret}; says 'restored: 2' as 1001 $V snap restore home/ann h
		is home/ann/roots '644 1001:1001'; test ! -e home/ann/secret`)

	// Merging a clone creates a real directory .snapshot with a forged file. A restore must not use it.
	c.sh(words + `$V snap remove . all; mkdir -p q forged/q/.snapshot/s; echo old > q/f; $V snap create q s
		echo new | tee q/f forged/q/.snapshot/s/f; $V snapshot --replace forged/q .; $V flags set immutable q/.snapshot
		says hides $V snap restore q s; $V flags clear immutable q/.snapshot; mv q/.snapshot q/real
		$V snap restore q s; grep -qx old q/f; equal q/.snapshot/s q`)

	// A credential for a directory below the snapshot's root.
	credential, mnt := path.Join(t.TempDir(), "bob"), t.TempDir()
	c.varve("client", "add", "bob", "--path", "/home/bob", "--out", credential)
	c.must(c.Mount(nil, mnt, "--credential", credential))
	defer func() { c.must(c.Unmount(mnt)) }()
	c.sh(words + "cd " + mnt + `; mkdir new; $V snap restore . h; equal .snapshot/h .; grep -qx new .trash/f
		$V filepaths .snapshot/h/f | grep -qx .snapshot/h/f; $V snapshot .snapshot/h clone; grep -qx old clone/f`)
}

// Random changes among few names, so that kinds, links and renames meet. Most of the commands fail.
func TestSnapRestoreAtRandom(t *testing.T) {
	c, words := startForUsers(t)
	commands := []string{
		"mkdir -p A", "mkdir -p A", "echo N > A", "echo N >> A", "mv -T A B", "mv -T A B", "ln -fT A B", "ln -fT A B",
		"rm -r A", "ln -sT /nowhere/N A", "chmod 7$((N%8))5 A", "setfattr -n user.a -v N A", "mv A ../out-N",
	}
	for seed := range seeds.Of(t, 1) {
		rng := rand.New(rand.NewPCG(seed, 0))
		place := func() (at string) {
			for range 1 + rng.IntN(3) {
				at = path.Join(at, string(rune('a'+rng.IntN(3))))
			}
			return at
		}
		change := func(n int) (script string) {
			for range n {
				fill := strings.NewReplacer("A", place(), "B", place(), "N", fmt.Sprint(rng.Uint32()))
				script += fill.Replace(commands[rng.IntN(len(commands))]) + "; "
			}
			return "{ " + script + "} 2>/dev/null || true\n"
		}
		script := fmt.Sprintf("mkdir -p %d/{a,b}/{a,b}; cd %[1]d; touch {a,b}/{a,b}/a {a,b}/c\n", seed)
		for round := range seeds.Count(3, 6) {
			script += change(25) + fmt.Sprintf("$V snap create . %d\n", round) + change(25)
			script += fmt.Sprintf("$V snap restore . %d; rm -rf ../out-*; equal .snapshot/%[1]d .\n", max(0, round-rng.IntN(2)))
		}
		c.sh(words + strings.Replace(restoreWords, " %n", "", 1) + script)
	}
}

// The master returns to a backup. In the history that is lost, snapshots were removed and their files then changed in
// place, so the snapshots must report missing chunks.
func TestSnapInARestoredBackup(t *testing.T) {
	c, words := startForUsers(t)
	words += restoreWords + "C='--config " + c.Config() + "'\n"
	c.sh(words + `for f in written cut same; do seq 50000 > $f; done; $V snap create . a; $V snap create . b`)
	c.down()
	c.sh("cd " + c.Dir + "; cp -a master ../backup")
	c.up()
	was := c.sh(words + `$V snap remove . a b; echo new | dd of=written conv=notrunc,fsync status=none; $V fileinfo cut | tail -n +2`)
	c.sh(words + "truncate -s 100 cut")
	c.until(time.Minute, "the cut chunk has a new number, and the old copy is gone", func() bool {
		renumbered, s := c.sh(words+"$V fileinfo cut | tail -n +2") != was, c.status()
		return renumbered && s.Servers[0].Chunks == 3 && s.Chunks.Deleting == 0
	})
	c.down()
	c.sh("cd " + c.Dir + "; rm -r master; mv ../backup master; " + program + " master recover --dir master --yes")
	c.up()
	c.until(time.Minute, "only the snapshots lack chunks", func() bool {
		out := c.varve("missing")
		return strings.Contains(out, "/.snapshot/a/written") && strings.Contains(out, "/.snapshot/b/cut")
	})
	c.sh(words + `grep -qx new written; cmp -n 100 cut same; cmp same .snapshot/a/same
		for f in a/written b/cut; do $V checkfile --json .snapshot/$f | grep -qF '"copies":[1,0'; done
		says varve:/PATH $V filerepair .snapshot/a/cut; $V filerepair $C varve:/.snapshot/a/{cut,written}
		cmp -n 1000 .snapshot/b/written /dev/zero; grep -qx new written; $V missing $C | grep -q 'every chunk'
		ino=$(stat -c %i same); exec 3< same; rm same; $V trash purge same; $V filepaths $ino | grep -qx .snapshot/b/same`)
}
