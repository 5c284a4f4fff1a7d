package system

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// fullSize is set by "make stripes".
var fullSize = os.Getenv("VARVE_STRIPES") != ""

// wide is a cluster of six chunkservers, five of which can be destroyed, with the class cold for $M/cold. Each file has
// a reference copy on the local disk.
type wide struct {
	*cluster
	own   []*ownChunkd // oldest first
	dead  []*ownChunkd // destroyed, and not forgotten yet
	disks map[*ownChunkd]string
	twins string
}

func startWide(t *testing.T) *wide {
	t.Setenv("VARVE_MASTER_STRIPE_DELAY", "200ms")
	t.Setenv("VARVE_MASTER_REPAIR_DELAY", "1s")
	t.Setenv("VARVE_CHUNKD_SEGMENT_SIZE", "4MiB")
	w := &wide{cluster: start(t, "--servers", "1", "--goal", "1"), disks: map[*ownChunkd]string{}, twins: t.TempDir()}
	w.add(5)
	w.varve("class", "create", "cold", "ec(4,2)")
	w.sh(`mkdir $M/cold`)
	w.varve("class", "set", "cold", w.mnt+"/cold")
	return w
}

// add starts chunkservers in place of those that were destroyed.
func (w *wide) add(n int) {
	for range n {
		dir := w.t.TempDir()
		s := w.ownChunkd(dir)
		w.own, w.disks[s] = append(w.own, s), dir
	}
	w.forget()
}

// destroy kills the oldest chunkservers, and removes their directories. Stripes stay stripes until they are forgotten.
func (w *wide) destroy(n int) {
	w.t.Helper()
	gone := w.own[:n]
	w.own = w.own[n:]
	for _, s := range gone {
		w.must(s.process.Signal(syscall.SIGKILL))
	}
	for _, s := range gone {
		s.stop()
		w.must(os.RemoveAll(w.disks[s]))
	}
	w.dead = append(w.dead, gone...)
}

// forget tells the cluster that the destroyed chunkservers will not come back.
func (w *wide) forget() {
	w.t.Helper()
	dead := w.dead
	w.dead = nil
	for _, s := range dead {
		w.until(time.Minute, "the chunkserver is forgotten", func() bool {
			_, err := w.try("server", "forget", "--force", s.addr)
			return err == nil
		})
	}
}

// await waits until holds accepts the counts of chunks and stripes.
func (w *wide) await(what string, holds func(*wire.ChunkStatus, *wire.StripeStatus) bool) {
	w.t.Helper()
	began := time.Now()
	w.until(15*time.Minute, what, func() bool {
		k := w.status().Chunks
		if k.Stripes == nil {
			k.Stripes = new(wire.StripeStatus)
		}
		return holds(&k, k.Stripes)
	})
	w.t.Logf("%s after %.1f s", what, time.Since(began).Seconds())
}

func (w *wide) awaitWhole() {
	w.t.Helper()
	w.await("all parts and copies are there", func(k *wire.ChunkStatus, _ *wire.StripeStatus) bool {
		return k.UnderGoal+k.Missing == 0
	})
}

// random writes the same random bytes to a file and to its local reference copy.
func (w *wide) random(name string, size int64) {
	w.t.Helper()
	twin, err := os.Create(filepath.Join(w.twins, name))
	w.must(err)
	_, err = io.CopyN(twin, rand.NewChaCha8([32]byte{byte(len(name))}), size)
	w.must(errors.Join(err, twin.Close()))
	w.sh(fmt.Sprintf(`dd if=%s/%s of=$M/cold/%[2]s bs=1M conv=fsync status=none`, w.twins, name))
}

// overwrite writes and punches holes at random offsets, in a file and in its local reference copy.
func (w *wide) overwrite(name string, times int) {
	w.t.Helper()
	for _, dir := range []string{w.twins, w.mnt + "/cold"} {
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
		w.must(err)
		st, err := f.Stat()
		w.must(err)
		source := rand.NewChaCha8([32]byte{byte(times)})
		rnd, p := rand.New(source), make([]byte, 200<<10)
		for i := range times {
			n, off := 1+rnd.IntN(len(p)), rnd.Int64N(st.Size()-int64(len(p)))
			if i%8 == 0 {
				w.must(syscall.Fallocate(int(f.Fd()), 3, off, int64(n))) // punch, and keep the size
				continue
			}
			_, _ = source.Read(p[:n]) // Read never fails
			_, err := f.WriteAt(p[:n], off)
			w.must(err)
		}
		w.must(errors.Join(f.Sync(), f.Close()))
	}
}

// compare reads every byte through a new mount.
func (w *wide) compare() {
	w.t.Helper()
	dir := w.second()
	w.sh(fmt.Sprintf(`diff -r %s %s/cold`, w.twins, dir))
	w.unmount(dir)
}

func TestErasureCoding(t *testing.T) {
	w := startWide(t)
	size, tree, writes := int64(70<<20), "encoding/json", 40
	if fullSize {
		size, tree, writes = 4<<30, ".", 4000
	}
	w.random("large", size)
	w.await("the file is coded", func(k *wire.ChunkStatus, s *wire.StripeStatus) bool {
		return s.Chunks == k.Total && k.Leased+k.Deleting == 0 && w.used() > uint64(size)*3/2 && w.used() < uint64(size)*155/100
	})
	t.Logf("it takes %.4f times its length", float64(w.used())/float64(size))
	w.sh(fmt.Sprintf(`cp -rL "$(go env GOROOT)/src/%s" %s/tree; cp -r %[2]s/tree $M/cold/; sync -f $M/cold/large`, tree, w.twins))
	w.overwrite("large", writes) // so its overlay is being folded when the servers are destroyed

	w.destroy(2)
	w.compare()
	w.overwrite("large", writes/2)
	w.add(2)
	w.awaitWhole()
	w.destroy(2)
	w.compare()

	w.destroy(1)
	w.forget()
	if out, _ := w.try("missing"); !strings.Contains(out, "/cold/large") {
		t.Errorf("varve missing does not name the file:\n%s", out)
	}
	t.Setenv("VARVE_MOUNT_TIMEOUT", "200ms")
	w.readWhatIsLeft(filepath.Join(w.second(), "cold", "large"), filepath.Join(w.twins, "large"))
}

// readWhatIsLeft checks that each read of a file gives EIO or the right bytes, and that at least one gives EIO.
func (w *wide) readWhatIsLeft(name, twin string) {
	var f *os.File
	var err error
	w.until(time.Minute, "the file opens within the mount's short timeout", func() bool {
		f, err = os.OpenFile(name, os.O_RDONLY|syscall.O_DIRECT, 0)
		return !errors.Is(err, syscall.ETIMEDOUT)
	})
	w.must(err)
	defer func() { _ = f.Close() }() // it was only read
	local, err := os.Open(twin)
	w.must(err)
	defer func() { _ = local.Close() }()
	failed, got, want := 0, make([]byte, 64<<10), make([]byte, 64<<10)
	for unit := range int64(8) {
		_, err := local.ReadAt(want, unit<<16)
		w.must(err)
		w.until(time.Minute, "the master answers within the mount's short timeout", func() bool {
			_, err = f.ReadAt(got, unit<<16)
			return !errors.Is(err, syscall.ETIMEDOUT)
		})
		switch {
		case errors.Is(err, syscall.EIO):
			failed++
		case err != nil || !bytes.Equal(got, want):
			w.t.Errorf("unit %d has wrong bytes (%v)", unit, err)
		}
	}
	if failed == 0 {
		w.t.Error("with three chunkservers gone all could be read")
	}
}

// Two chunkservers are lost while replicas are converted to stripes, and two more during the conversion back.
func TestErasureCodingConverts(t *testing.T) {
	if !fullSize {
		t.Skip("make stripes runs it")
	}
	w := startWide(t)
	w.varve("goal", "set", "3", w.mnt+"/cold")
	w.random("large", 2<<30)
	w.varve("class", "set", "-r", "cold", w.mnt+"/cold")
	w.await("some chunks are coded", func(k *wire.ChunkStatus, s *wire.StripeStatus) bool {
		return w.midway(s.Chunks, k.Total)
	})
	w.destroy(2)
	w.compare()
	w.add(2)
	w.await("all are coded", func(k *wire.ChunkStatus, s *wire.StripeStatus) bool {
		return s.Chunks == k.Total && k.UnderGoal == 0
	})
	w.varve("goal", "set", "-r", "3", w.mnt+"/cold")
	w.await("some are copies", func(k *wire.ChunkStatus, s *wire.StripeStatus) bool {
		return w.midway(k.Total-s.Chunks, k.Total)
	})
	w.destroy(2)
	w.compare()
	w.await("all are copies", func(k *wire.ChunkStatus, s *wire.StripeStatus) bool { return s.Chunks+k.UnderGoal == 0 })
	w.compare()
}

// midway reports whether a conversion has begun, and fails the test if it is too late to disturb it.
func (w *wide) midway(converted, all uint64) bool {
	if converted > all/2 {
		w.t.Fatalf("%d of %d chunks were converted before the test has noticed", converted, all)
	}
	return converted > 0
}

// spoil damages the block of a file at an offset in its data part, if that is still there.
func (w *wide) spoil(data []byte, off int) {
	flip(w.t, w.Dir, data[off:][:64])
	for _, s := range w.own {
		flip(w.t, w.disks[s], data[off:][:64])
	}
}

// Bad blocks lose no data as long as at most m parts are bad at the same offset, however many parts have some.
func TestErasureCodingWithBadBlocks(t *testing.T) {
	const unit, block = 64 << 10, 4 << 10
	w := startWide(t)
	coded := func(name string) []byte {
		w.random(name, 8<<20)
		w.await("it is coded", func(k *wire.ChunkStatus, s *wire.StripeStatus) bool { return s.Chunks == k.Total })
		data, err := os.ReadFile(filepath.Join(w.twins, name))
		w.must(err)
		return data
	}
	data := coded("rebuilt")
	w.destroy(1)
	for part := range 4 {
		w.spoil(data, part*unit+part*block)
	}
	w.compare()
	w.await("the damage is known", func(k *wire.ChunkStatus, _ *wire.StripeStatus) bool { return k.Damaged >= 3 })
	w.add(1)
	w.awaitWhole()
	data = coded("lost")
	w.destroy(2)
	w.compare()

	for off := 16 * unit; off < 20*unit; off += unit {
		w.spoil(data, off)
		clear(data[off:][:block])
	}
	w.forget()
	t.Setenv("VARVE_MOUNT_TIMEOUT", "5s")
	other := w.second()
	w.sh(fmt.Sprintf(`! cat %s/cold/lost > /dev/null 2>&1`, other))
	w.await("the stripe is lost", func(_ *wire.ChunkStatus, s *wire.StripeStatus) bool { return s.Lost == 1 })
	out, err := w.try("filerepair", w.mnt+"/cold/lost")
	w.must(err)
	got, err := os.ReadFile(other + "/cold/lost")
	w.must(err)
	if !bytes.Equal(got, data) || !strings.Contains(out, fmt.Sprintf(" %d bytes are lost", 4*block)) {
		t.Errorf("all but four blocks are kept: %t\n%s", bytes.Equal(got, data), out)
	}
}

// A lost part counts as data, also where it has holes. If the part is rebuilt between SEEK_DATA and SEEK_HOLE, their
// results must still agree.
func TestErasureCodingBetweenSeeks(t *testing.T) {
	const files, hole, size = 8, 1 << 20, 4 << 20
	w := startWide(t)
	w.sh(fmt.Sprintf(`for i in $(seq %d); do
		echo first > $M/cold/$i; echo last | dd of=$M/cold/$i bs=%d seek=1 conv=notrunc,fsync status=none; done`, files, size))
	w.await("they are coded", func(_ *wire.ChunkStatus, s *wire.StripeStatus) bool { return s.Chunks == files })
	w.destroy(2)
	other, found := w.second(), map[*os.File]int64{}
	for i := range files {
		f, err := os.Open(fmt.Sprintf("%s/cold/%d", other, i+1))
		w.must(err)
		defer func() { _ = f.Close() }() // it was only read
		at, err := f.Seek(hole, unix.SEEK_DATA)
		if w.must(err); at < size {
			found[f] = at
		}
	}
	if len(found) == 0 {
		t.Fatal("no file has lost a data part")
	}
	w.add(2)
	w.awaitWhole()
	for f, data := range found {
		w.until(time.Minute, "the mount knows the new parts", func() bool {
			again, err := os.Open(f.Name())
			w.must(err)
			// A degraded read makes the mount ask for the locations of the parts again.
			_, err = again.ReadAt(make([]byte, hole), hole)
			w.must(errors.Join(err, unix.Fadvise(int(again.Fd()), 0, 0, unix.FADV_DONTNEED)))
			at, err := again.Seek(hole, unix.SEEK_DATA)
			w.must(errors.Join(err, again.Close()))
			return at == size
		})
		if at, err := f.Seek(data, unix.SEEK_HOLE); err != nil || at <= data {
			t.Errorf("the data at %d ends at %d: %v", data, at, err)
		}
	}
}

// PostgreSQL runs with checksums while two chunkservers are lost, and two more after the rebuild.
func TestErasureCodingUnderPostgreSQL(t *testing.T) {
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pg_amcheck")
	if !fullSize {
		t.Skip("make stripes runs it")
	} else if len(programs) == 0 {
		t.Fatal("PostgreSQL is not installed")
	}
	w := startWide(t)
	socket := t.TempDir()
	w.sh(fmt.Sprintf(`chmod 755 $M/.. $M/../..; install -d -o postgres -m 700 $M/cold/pg; chown postgres %s`, socket))
	pg := func(script string) *exec.Cmd {
		cmd := exec.Command("setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "bash", "-ec", script)
		cmd.Dir, cmd.Env = "/", []string{
			"PATH=/usr/bin:/bin:" + filepath.Dir(programs[0]), "PGDATA=" + w.mnt + "/cold/pg", "PGHOST=" + socket,
		}
		return cmd
	}
	run := func(script string) {
		t.Helper()
		out, err := pg(script).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		t.Logf("%s", out[max(0, len(out)-300):])
	}
	const begin = `pg_ctl start -w -t 600 -l $PGHOST/log -o "-k $PGHOST -h '' -c shared_buffers=16MB" > /dev/null`
	t.Cleanup(func() { _ = pg(`pg_ctl stop -m immediate`).Run() }) // it may have been stopped
	run(`initdb --data-checksums > /dev/null; ` + begin + `; pgbench -i -q -s 20 postgres; psql -c checkpoint`)
	for range 2 {
		w.await("there are whole stripes", func(k *wire.ChunkStatus, s *wire.StripeStatus) bool {
			return s.Chunks > 4 && k.UnderGoal == 0
		})
		var out bytes.Buffer
		load := pg(`pgbench -n -c 4 -T 30 postgres`)
		load.Stdout, load.Stderr = &out, &out
		w.must(load.Start())
		w.await("there are overlays", func(k *wire.ChunkStatus, _ *wire.StripeStatus) bool { return k.Leased > 4 })
		w.destroy(2)
		if err := load.Wait(); err != nil {
			t.Fatalf("pgbench: %v\n%s", err, &out)
		}
		t.Logf("%s", &out)
		run(`pg_ctl stop -t 600 > /dev/null`)
		w.sh(`echo 3 > /proc/sys/vm/drop_caches`)
		run(`pg_checksums --check; ` + begin + `; pg_amcheck --install-missing --heapallindexed --parent-check postgres
			same='select (select sum(abalance) from pgbench_accounts) = (select sum(delta) from pgbench_history)'
			[ "$(psql -Atc "$same")" = t ]`)
		w.add(2)
	}
}

// A mount of 0.2.0 that connects when there are already stripes gets errors, never zeros, and changes nothing.
func TestErasureCodingWithReleasedMount(t *testing.T) {
	if !fullSize {
		t.Skip("it builds a release; make stripes runs it")
	}
	_, released := testbed.Released(t, "0.2.0")
	w := startWide(t)
	w.random("bare", 8<<20)
	w.await("it is coded", func(k *wire.ChunkStatus, s *wire.StripeStatus) bool { return s.Chunks == k.Total })
	w.Program = released
	old := w.second()
	w.Program = program
	got := filepath.Join(t.TempDir(), "got")
	for _, script := range []string{
		`cat $F`, `dd if=$F bs=4k skip=300 count=1 iflag=direct`,
		`echo more | dd of=$F oflag=append conv=notrunc,fsync`, `echo over | dd of=$F seek=1 conv=notrunc,fsync`,
		`fallocate -p -o 4096 -l 1M $F`,
	} {
		t.Log(w.sh(fmt.Sprintf(`F=%s/cold/bare; if { %s; } > %s; then exit 1; fi; test ! -s %[3]s`, old, script, got)))
	}
	if out, err := w.try("class", "create", "colder", "ec(3,2)"); err == nil || !strings.Contains(out, old) {
		t.Errorf("a new code while the mount is there: %v\n%s", err, out)
	}
	w.sh(fmt.Sprintf(`cp %s/bare %[1]s/copies; cp %[1]s/copies %s/cold/; cmp %[1]s/copies %[2]s/cold/copies`, w.twins, old))
	w.unmount(old)
	w.compare()
}
