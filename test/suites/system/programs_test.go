package system

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/seeds"
)

// TestPrograms lets real programs live on one mount and compares what they leave.
func TestPrograms(t *testing.T) {
	if testing.Short() {
		t.Skip("programs on a mount take a minute; -short leaves them out")
	}
	c := newCluster(t)
	c.Env = nil // use the default segment size
	c.up()
	sizes := []string{
		"TREES='os runtime/pprof' NET=net/http OS=os/exec COMMITS=20 MIB=16 DBENCH=2",
		"TREES='cmd/go cmd/compile net os runtime' NET=net OS=os COMMITS=100 MIB=64 DBENCH=5",
	}[seeds.Count(0, 1)]
	for _, p := range []struct {
		name   string
		tools  []string
		script string
	}{
		{"tar and diff", []string{"tar", "diff"}, `
			mkdir $M/src && tar cf - -C $GOROOT/src $TREES | tar xf - -C $M/src
			for d in $TREES; do diff -r $GOROOT/src/$d $M/src/$d; done
			rm -rf $M/src && test -z "$(ls -A $M)"`},
		{"git", []string{"git"}, `
			mkdir $M/git && cd $M/git && git init -q . && cp -r $GOROOT/src/$NET $GOROOT/src/$OS .
			git -c user.name=v -c user.email=v@example.org add . && git -c user.name=v -c user.email=v@example.org commit -qm one
			git gc -q && git fsck --strict && git status --porcelain | wc -l | grep -qx 0
			cd / && rm -rf $M/git`},
		{"sqlite", []string{"sqlite3"}, `
			{ echo 'create table t(a integer primary key, b text);'
			  for i in $(seq $COMMITS); do echo 'begin;'; for j in {1..100}; do echo "insert into t(b) values('row $i $j');"; done; echo 'commit;'; done
			  echo 'pragma integrity_check; select count(*) from t;'; } | sqlite3 $M/t.db | tail -2 | tr '\n' ' ' | grep -qx "ok ${COMMITS}00 "
			rm $M/t.db*`},
		{"fio buffered", []string{"fio"}, `
			fio --name=a --filename=$M/f --size=${MIB}m --bs=4k-1m --rw=randwrite --verify=crc32c --verify_state_save=0 --do_verify=1 --verify_fatal=1 --output=/dev/null
			rm $M/f`},
		{"fio direct", []string{"fio"}, `
			fio --name=a --filename=$M/f --size=${MIB}m --bs=4k-256k --rw=randwrite --direct=1 --ioengine=libaio --iodepth=8 --verify=crc32c --verify_state_save=0 --do_verify=1 --verify_fatal=1 --output=/dev/null
			rm $M/f`},
		{"fio mmap", []string{"fio"}, `
			fio --name=a --filename=$M/f --size=$((MIB/2))m --bs=4k --rw=randwrite --ioengine=mmap --verify=crc32c --verify_state_save=0 --do_verify=1 --verify_fatal=1 --output=/dev/null
			rm $M/f`},
		{"rsync", []string{"rsync"}, `
			rsync -a $GOROOT/src/$NET $M/ && rsync -acn --out-format='%n' $GOROOT/src/$NET $M/ | { ! grep -v '/$'; }
			rm -r $M/${NET##*/}`},
		{"dbench", []string{"dbench"}, `dbench -D $M -t $DBENCH 4 > /dev/null && rm -rf $M/clients`},
	} {
		t.Run(p.name, func(t *testing.T) {
			needTool(t, p.tools...)
			outer := c.t
			c.t = t
			defer func() { c.t = outer }()
			c.sh(sizes + " GOROOT=" + goroot(t) + "\n" + p.script)
		})
	}
	c.healed(time.Minute)
}

func goroot(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Clean(strings.TrimSpace(string(out)))
}
