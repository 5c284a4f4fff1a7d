package system

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/test/rig/testbed"
)

// TestMigration upgrades the only chunkserver of a cluster of each release, and kills it at random moments of its first
// starts. The files must equal their twins in a local directory. test/suites/migrate tests a store alone, with kills at
// given disk operations, and also tests the downgrade.
func TestMigration(t *testing.T) {
	if os.Getenv("VARVE_MIGRATIONS") == "" {
		t.Skip("it builds the releases; run 'make migration'")
	}
	for release := range testbed.Releases {
		copyFile := "varve snapshot"
		if release == "0.1.0" {
			copyFile = "cp"
		}
		t.Run(release, func(t *testing.T) {
			seeds.Run(t, func(t *testing.T, seed uint64) { testMigration(t, release, copyFile, seed) })
		})
	}
}

func testMigration(t *testing.T, release, copyFile string, seed uint64) {
	today, twin := program, t.TempDir()
	defer func() { program = today }()
	_, program = testbed.Released(t, release)
	c := start(t, "--servers", "1", "--goal", "1", "--limit", "512MiB")
	if release != "0.1.0" {
		c.tools("varve trashtime set 0 .")
	}
	c.sh("head -c 16M /dev/urandom > " + twin + "/noise; mkdir " + twin + "/files")
	step := 0
	change := func() {
		step++
		for dir, copyFile := range map[string]string{c.mnt: copyFile, twin + "/files": "cp"} {
			c.tools(fmt.Sprintf("cd %s; noise=%s/noise n=%d copy='%s'\n%s", dir, twin, step, copyFile, changeFiles))
		}
	}
	compare := func() {
		c.sh(`cd ` + twin + `/files; [ "$(ls)" = "$(ls "$M")" ]; for f in *; do dd if="$M/$f" iflag=direct bs=1M status=none | cmp - $f; done`)
	}
	c.until(10*time.Minute, "the chunkserver has written two checkpoints", func() bool {
		change()
		_, err := os.Stat(filepath.Join(c.Dir, "chunkd1/checkpoint-0"))
		return (err == nil || release >= "0.3.0") && step >= 3 // releases from 0.3.0 on write no checkpoint file
	})

	proc := fmt.Sprintf("/proc/%d/", c.Processes("chunkd1")[0])
	args, env := strings.Split(readText(t, proc+"cmdline"), "\x00"), strings.Split(readText(t, proc+"environ"), "\x00")
	if err := c.Supervisor.Signal(syscall.SIGSTOP); err != nil { // so that it starts no other chunkserver
		t.Fatal(err)
	}
	defer c.killAll() // after a failure: a stopped process does not end
	c.kill("chunkd1")
	rng := rand.New(rand.NewPCG(seed, 0))
	for round := range 20 {
		cmd := exec.Command(today, args[1:len(args)-1]...)
		cmd.Env = append(env[:len(env)-1:len(env)-1], tinyIndexCache)
		server, err := c.Background(nil, "today", cmd)
		c.must(err)
		if round%10 == 9 {
			compare()
			change()
		} else { // from 10 ms to 2 s, the early moments more often
			time.Sleep(time.Duration(math.Pow(200, rng.Float64()) * float64(10*time.Millisecond)))
		}
		if server.Kill(); cmd.ProcessState.String() != "signal: killed" {
			t.Errorf("the chunkserver ended by itself: %v", server.Result())
		}
	}

	c.killAll()
	program, c.Program = today, today
	c.up()
	compare()
	c.down()
	if out, err := exec.Command(today, "chunkd", "--check", filepath.Join(c.Dir, "chunkd1")).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

const tinyIndexCache = "VARVE_CHUNKD_INDEX_CACHE=4KiB" // the smallest cache that chunkd accepts

// changeFiles writes a large file and small ones, copies, overwrites and removes, differently for each n.
const changeFiles = `
take() { dd if=$noise iflag=skip_bytes,count_bytes skip=$(($2 + n)) count=$3 of=$1 oflag=seek_bytes seek=$4 bs=1M conv=notrunc status=none; }
take large$n 0 15000000 0
for i in $(seq 20); do take small$n-$i $((i * 4999)) $((i * i * 97)) 0; done
sync large$n; $copy large$n copy$n
for i in $(seq 10); do
  take large$((1 + (n + i) % n)) $((i * 70001)) $((i * 3001)) $((i * 1300021 + n))
  take copy$n $((i * 50021)) 4096 $((i * 1048576))
done
rm small$n-7; rm -f small$((n - 1))-1? copy$((n - 2))
sync -- * .`
