package system

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/test/rig/seeds"
)

// TestSnapshot makes copies as users do, and writes on both sides.
func TestSnapshot(t *testing.T) {
	c := start(t)
	other := c.second()
	c.sh("B=" + t.TempDir() + "/big O=" + other + " V=" + program + `
		cd $M; mkdir -p s/d; echo one > s/f; ln s/f s/h; ln -s f s/l; setfattr -n user.a -v x s/f; chown 3:4 s/f; chmod 640 s/f
		dd if=/dev/urandom of=s/d/big bs=1M count=70 status=none
		$V snapshot s copy
		diff -r s copy; test "$(stat -c '%a %u:%g %Y %s' s/f)" = "$(stat -c '%a %u:%g %Y %s' $O/copy/f)"
		getfattr -n user.a $O/copy/f | grep -q '"x"'; test $(stat -c %h copy/f) = 1; test "$(readlink copy/l)" = f

		cp copy/d/big $B
		echo two >> $O/s/f; grep -qx two s/f; fails grep -q two $O/copy/f
		printf changed | dd of=$O/s/d/big bs=1 seek=68000000 conv=notrunc status=none
		cmp copy/d/big $B; fails cmp -s s/d/big copy/d/big
		truncate -s 1000 copy/d/big; truncate -s 70M copy/d/big; cmp -n 1000 copy/d/big $B
		test "$(tail -c +1001 copy/d/big | tr -d '\0' | wc -c)" = 0

		$V snapshot s copy; test -e copy/s/f; diff -r s copy/s
		fails $V snapshot s/f copy/f; echo mine > copy/f; $V snapshot --replace s/f copy/f; cmp s/f copy/f
		grep -qx mine .trash/copy/f; echo mine > copy/s/f; $V snapshot --replace s copy; cmp s/f copy/s/f; grep -qx mine $O/.trash/copy/s/f
		fails $V snapshot s s/d/in; fails $V snapshot s /tmp/in; fails $V snapshot nosuch x
		fails $V rmsnapshot copy; test -e copy/s/l; $V rmsnapshot copy/s; test ! -e $O/copy/s
		$V snapshot --links s links; test $(stat -c %i links/f) = $(stat -c %i links/h); $V rmsnapshot links; test ! -e links

		cp --reflink=auto s/d/big cp; cmp s/d/big cp; rm -r s; rm copy/d/big; cmp -n 60000000 cp $B; fails ls s`)
	c.until(time.Minute, "what nobody has any more is gone", func() bool { return c.status().Chunks.Total <= 6 })
}

// TestSnapshotAsMooseFS: the lines and exit codes are those of MooseFS 3.0.117.
func TestSnapshotAsMooseFS(t *testing.T) {
	c := start(t)
	links := t.TempDir()
	for _, name := range []string{"mfsmakesnapshot", "mfsrmsnapshot", "mfsappendchunks"} {
		if err := os.Symlink(program, filepath.Join(links, name)); err != nil {
			t.Fatal(err)
		}
	}
	got := c.sh("PATH=" + links + `:$PATH; cd $M; set +e
		run() { echo "+ $*"; "$@" 2>&1 | sed "s:$M:MNT:g"; echo "= ${PIPESTATUS[0]}"; }
		mkdir -p src/d dst; echo hello > src/f; truncate -s 200000000 big
		run mfsmakesnapshot src/f x
		run mfsmakesnapshot src/f x
		run mfsmakesnapshot nosuch x2
		run mfsmakesnapshot src/f /tmp/x2
		run mfsmakesnapshot src/f a/b/c
		run mfsmakesnapshot src/f q/
		run mfsmakesnapshot src x
		run mfsmakesnapshot -o src x
		run mfsmakesnapshot src src/f x
		run mfsmakesnapshot nosuch src/f dst
		run mfsmakesnapshot src/ new/
		run mfsmakesnapshot src/f dst/
		run mfsmakesnapshot src src/d/in
		run mfsmakesnapshot x
		run mfsrmsnapshot src nosuch dst/f
		run mfsrmsnapshot new
		run mfsappendchunks src src/f
		run mfsappendchunks t nosuch
		run mfsappendchunks t src/d
		run mfsappendchunks t src/f
		run mfsappendchunks -s 0:1 t src/f src/f
		run mfsappendchunks -s :0 t src/f
		run mfsappendchunks t t
		run mfsappendchunks -s 1 t src/f
		run mfsappendchunks -s 1:3 t2 big
		run mfsappendchunks -s -2:-1 t3 big
		stat -c '%n %s' t t2 t3; ls; exit 0`)
	want, err := os.ReadFile("testdata/moose-snapshot.txt")
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("it says\n%s\nMooseFS says\n%s", got, want)
	}
}

// sharer writes files, and copies of them, through several mounts, and knows what must be in each.
type sharer struct {
	t      *testing.T
	c      *cluster
	seed   uint64
	rng    *rand.Rand
	mounts []string
	files  map[string][]byte // contents from origin on, by path below the mounts
	trees  []string
	made   int
}

func (s *sharer) mnt() string { return s.mounts[s.rng.IntN(len(s.mounts))] }

func (s *sharer) pick() string { return slices.Sorted(maps.Keys(s.files))[s.rng.IntN(len(s.files))] }

// origin is the offset from which a file is used. Only even seeds use the whole first chunk of the large one.
func (s *sharer) origin(name string) int64 {
	if filepath.Base(name) != "big" {
		return 0
	}
	return int64(s.seed%2) * (chunk.Size - 100_000)
}

// write changes a file somewhere, mostly at the end of its first chunk.
func (s *sharer) write(name string) error {
	f, err := os.OpenFile(filepath.Join(s.mnt(), name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	data := make([]byte, 1+s.rng.IntN(100_000))
	for i := range data {
		data[i] = byte(s.rng.Uint32())
	}
	off := s.rng.IntN(len(s.files[name]) + 1)
	if _, err := f.WriteAt(data, s.origin(name)+int64(off)); err != nil {
		return err
	}
	have := s.files[name]
	if n := off + len(data) - len(have); n > 0 {
		have = append(have, make([]byte, n)...)
	}
	copy(have[off:], data)
	s.files[name] = have
	if s.rng.IntN(4) == 0 {
		return f.Sync()
	}
	return nil
}

func (s *sharer) truncate(name string) error {
	size := s.rng.IntN(len(s.files[name]) + 5000)
	have := s.files[name]
	s.files[name] = append(have[:min(size, len(have)):min(size, len(have))], make([]byte, max(0, size-len(have)))...)
	return os.Truncate(filepath.Join(s.mnt(), name), s.origin(name)+int64(size))
}

// snapshot copies a tree.
func (s *sharer) snapshot() error {
	s.made++
	from, to := s.trees[s.rng.IntN(len(s.trees))], fmt.Sprintf("t%d", s.made)
	mnt := s.mnt()
	if out, err := exec.Command(program, "snapshot", filepath.Join(mnt, from), filepath.Join(mnt, to)).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	for name, data := range maps.Clone(s.files) {
		if rest, ok := strings.CutPrefix(name, from+"/"); ok {
			s.files[to+"/"+rest] = slices.Clone(data)
		}
	}
	s.trees = append(s.trees, to)
	return nil
}

// remove removes a tree, if there are others.
func (s *sharer) remove() error {
	if len(s.trees) < 2 {
		return nil
	}
	i := s.rng.IntN(len(s.trees))
	gone := s.trees[i]
	s.trees = slices.Delete(s.trees, i, i+1)
	maps.DeleteFunc(s.files, func(name string, _ []byte) bool { return strings.HasPrefix(name, gone+"/") })
	return os.RemoveAll(filepath.Join(s.mnt(), gone))
}

func (s *sharer) check(name string) error {
	f, err := os.Open(filepath.Join(s.mnt(), name))
	if err != nil {
		return err
	}
	defer f.Close()
	got, err := io.ReadAll(io.NewSectionReader(f, s.origin(name), 1<<40))
	if err == nil && !bytes.Equal(got, s.files[name]) {
		at := 0
		for at < min(len(got), len(s.files[name])) && got[at] == s.files[name][at] {
			at++
		}
		err = fmt.Errorf("%s has %d bytes, not %d, and is different from %d on", name, len(got), len(s.files[name]), at)
	}
	return err
}

func (s *sharer) step() error {
	switch name := s.pick(); s.rng.IntN(12) {
	case 0, 1:
		return s.snapshot()
	case 2:
		return s.remove()
	case 3:
		return s.truncate(name)
	case 4, 5, 6:
		return s.check(name)
	default:
		return s.write(name)
	}
}

// TestSnapshotStorm writes at random to files and their copies while masters and chunkservers are killed.
func TestSnapshotStorm(t *testing.T) { seeds.Run(t, testSnapshotStorm) }

func testSnapshotStorm(t *testing.T, seed uint64) {
	steps := seeds.Count(130, 400)
	c := start(t)
	s := &sharer{seed: seed, t: t, c: c, rng: rand.New(rand.NewPCG(seed, 0)), mounts: []string{c.mnt, c.second()}, files: map[string][]byte{}, trees: []string{"t0"}}
	c.sh("mkdir -p $M/t0/d; touch $M/t0/a $M/t0/b $M/t0/d/c; truncate -s " + fmt.Sprint(chunk.Size-1000) + " $M/t0/d/big")
	for _, name := range []string{"t0/a", "t0/b", "t0/d/c"} {
		s.files[name] = nil
	}
	s.files["t0/d/big"] = make([]byte, chunk.Size-1000-s.origin("big"))
	for i := range steps {
		if i%40 == 39 {
			c.kill([]string{"master", "chunkd1", "chunkd2", "chunkd3"}[s.rng.IntN(4)])
		}
		if err := s.step(); err != nil {
			t.Fatalf("seed %d, step %d: %v", seed, i, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.files)) {
		if err := s.check(name); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
	c.healed(2 * time.Minute)
}

// TestSnapshotFailover kills the leading master while a tree is copied: the copy is there as a whole, or not at all.
func TestSnapshotFailover(t *testing.T) { seeds.Run(t, testSnapshotFailover) }

func testSnapshotFailover(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	c := start(t, "--ha")
	const files = 400 << 6
	c.sh("V=" + program + `; cd $M; mkdir -p s/d; (cd s/d; seq 400 | xargs touch); for i in 1 2 3 4 5 6; do $V snapshot s t$i; mv t$i s/; done`)
	count := func(dir string) (n int) {
		err := filepath.WalkDir(filepath.Join(c.mnt, dir), func(_ string, d os.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				n++
			}
			return err
		})
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
		return n
	}
	for round := range seeds.Count(2, 4) {
		lead := c.awaitWhole()
		name := fmt.Sprintf("copy%d", round)
		p := c.background("snapshot", program, "snapshot", filepath.Join(c.mnt, "s"), filepath.Join(c.mnt, name))
		time.Sleep(time.Duration(rng.IntN(150)) * time.Millisecond) // kill at a random moment
		if err := syscall.Kill(lead.Pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		err := p.Result()
		there := count(name)
		t.Logf("round %d: %v %s%d files", round, err, p.Log(), there)
		if err == nil && there != files || there != 0 && there != files {
			t.Fatalf("the copy has %d of %d files; %v: %s", there, files, err, p.Log())
		}
	}
}
