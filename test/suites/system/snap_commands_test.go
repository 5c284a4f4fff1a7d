package system

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

// TestSnapCommands uses 'varve snap' as an administrator and as a tenant, before and after a failover.
func TestSnapCommands(t *testing.T) {
	c := start(t, "--ha")
	lead, dir, file := c.awaitWhole(), filepath.Join(c.mnt, "p"), filepath.Join(t.TempDir(), "tenant")
	c.sh("mkdir -p $M/p/film")
	c.varve("client", "add", "tenant", "--path", "/p", "--admin", "--out", file)
	words := "T=" + c.second("--credential", file) + `; cd $M/p
		snap() { ` + program + ` snap "$@" --config ` + c.Config() + `; }
		says() { local out; out=$(snap "${@:2}"); grep -q -- "$1" <<<"$out" || { echo "$*: $out"; exit 1; }; }
		refuses() { local out; ! out=$(snap "${@:2}" 2>&1) && grep -q -- "$1" <<<"$out" || { echo "$*: $out"; exit 1; }; }
		`
	c.sh(words + `refuses 'has no snapshots' diff . a
		echo 1 >film/old; echo 1 >edited; head -c 1M /dev/urandom >big; exec 3>$T/open; echo unsynced >&3
		says '^a$' create . a; grep -q unsynced .snapshot/a/open
		mv film/old film/new; echo 2 >>$T/edited; unlink big; touch $'odd\n\xff'
		says '^renamed  old -> new$' diff film a
		says '"path":"edited","data":true' diff . a --json
		snap create $T b
		cmp <(snap diff varve:/p a b -0) <(printf '%s\0' changed . removed big changed edited changed film \
			renamed film/old film/new added $'odd\n\xff')
		says '^a .*taken of \.)' list film; says 'would free up to 1.0 MiB' remove . a b --dry-run # big is in the trash
		refuses 'give both' remove . a --json; refuses 'neither a date' hold . a --until 6mo; refuses 'that one$' create . a
		refuses 'choose another name' create film a; refuses 'no snapshot "c"' remove . a c; refuses 'only there' remove film a
		refuses 'unit x' schedule . --every 1h --keep 30x; refuses 'keep nothing' schedule . --every 1h --keep 0d
		refuses 'future' hold . a --until 2020-01-01; refuses 'too far' hold . a --until 9999-01-01
		snap hold . a --until 90d; says 'every 1s, keep 2 ' schedule . --every 1s --keep 2`)

	c.must(syscall.Kill(lead.Pid, syscall.SIGKILL))
	c.sh(program + " snap create $M/p c")
	var names []string
	c.until(time.Minute, "the new leader has replaced the scheduled snapshots", func() bool {
		var list wire.SnapList
		c.must(json.Unmarshal([]byte(c.varve("snap", "list", dir, "--json")), &list))
		names = nil
		for _, s := range list.Snaps {
			names = append(names, s.Name)
		}
		return len(names) == 5 && slices.Equal(names[:3], []string{"a", "b", "c"})
	})
	c.sh(words + `refuses 'has a hold' remove $T a; refuses 'cluster key' release $T a; refuses 'cluster key' schedule $T --off
		snap schedule . --off; says 'at most 2$' limit . 2; refuses 'varve snap limit' create .`)
	c.until(time.Minute, "the status has their space and the limit", func() bool {
		s := c.status()
		return s != nil && s.Snaps != nil && s.Snaps.Frees.Real > 0 && strings.Contains(strings.Join(s.Problems, ""), "snapshots of /p")
	})
	c.sh(words + `scheduled=$(ls .snapshot | grep ^2)
		refuses 'varve:/p' remove . $scheduled; refuses 'cluster key' remove $T $scheduled; snap remove varve:/p $scheduled
		snap release . a; snap remove $T a b c; snap limit . default; says 'has no snapshots' list .; cd ..; rm -r p`)
}

// The commands for clones change nothing if they are aimed at a read-only snapshot, or if one is in their way.
func TestCloneCommandsBesideSnaps(t *testing.T) {
	c, words := startForUsers(t)
	c.sh(words + restoreWords + `mkdir -p p/sub monday; touch p/f
		says 'varve snap create' $V snapshot create p monday; test ! -e monday/p
		$V snapshot p list; $V snapshot list clone; $V snap create clone/sub s
		says 'has read-only snapshots' $V rmsnapshot clone; test -e clone/f
		$V snap remove clone/sub s; $V rmsnapshot clone`)
}
