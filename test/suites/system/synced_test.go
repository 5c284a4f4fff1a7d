package system

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/seeds"
)

// journal is a file that is changed as by a database: one block, its length or its mtime at a time, each followed by
// fsync. One goroutine at a time owns it.
type journal struct {
	path string
	rng  *rand.Rand
	gen  int

	synced content // what fsync has acknowledged last
	next   content // the content after the change in progress
	begun  int64   // when that change began, in Unix nanoseconds
}

// content is the expected state of a journal file.
type content struct {
	mtime int64 // 0: the moment of the change
	gens  []int // the generation of each block
}

func (j *journal) run() error {
	f, err := os.OpenFile(j.path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		if err := j.step(f); err != nil {
			return err
		}
	}
}

// step makes one change and has it synced.
func (j *journal) step(f *os.File) error {
	j.gen++
	j.next = content{gens: append([]int(nil), j.synced.gens...)}
	j.begun = time.Now().UnixNano()
	blocks := len(j.next.gens)
	var err error
	switch p := j.rng.IntN(20); {
	case blocks == 0 || p < 3:
		j.next.gens = append(j.next.gens, j.gen)
		err = j.write(f, blocks)
	case p == 3:
		j.next.gens = j.next.gens[:j.rng.IntN(blocks)]
		err = f.Truncate(int64(len(j.next.gens)) * blockSize)
	case p == 4:
		j.next.mtime = int64(1e9+j.gen) * 1e9
		err = os.Chtimes(j.path, time.Time{}, time.Unix(0, j.next.mtime))
	default:
		i := j.rng.IntN(blocks)
		j.next.gens[i] = j.gen
		err = j.write(f, i)
	}
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	j.next.mtime = info.ModTime().UnixNano()
	j.synced = j.next
	return nil
}

func (j *journal) write(f *os.File, i int) error {
	b := make([]byte, blockSize)
	block(b, filepath.Base(j.path), j.gen, i)
	_, err := f.WriteAt(b, int64(i)*blockSize)
	return err
}

// check compares the file with what was synced last, or with what it was becoming.
func (j *journal) check() error {
	info, err := os.Stat(j.path)
	if errors.Is(err, os.ErrNotExist) && len(j.synced.gens) == 0 {
		j.synced = content{}
		return nil
	}
	if err != nil {
		return err
	}
	data, err := os.ReadFile(j.path)
	if err != nil {
		return err
	}
	mtime := info.ModTime().UnixNano()
	if int64(len(data)) != info.Size() {
		return fmt.Errorf("%d bytes where %d are shown", len(data), info.Size())
	}
	before, after := j.synced.differs(j.path, data), j.next.differs(j.path, data)
	// Of a change that was not acknowledged the bytes may be there without the time.
	old, fresh := mtime == j.synced.mtime || j.synced.mtime == 0, mtime == j.next.mtime || j.next.mtime == 0 && mtime >= j.begun
	if (before == nil || after == nil) && (old || fresh) {
		if before != nil {
			j.synced = j.next
		}
		j.synced.mtime = mtime
		j.next = j.synced // the state that was observed must persist
		return nil
	}
	return fmt.Errorf("time %d, %d was synced, and %d is that of a change from %d on; it is not what was synced: %v; nor what it was becoming: %v",
		mtime, j.synced.mtime, j.next.mtime, j.begun, before, after)
}

// differs returns an error if a file's bytes do not match c.
func (c *content) differs(path string, data []byte) error {
	if len(data) != len(c.gens)*blockSize {
		return fmt.Errorf("%d bytes, not %d", len(data), len(c.gens)*blockSize)
	}
	want := make([]byte, blockSize)
	for i, gen := range c.gens {
		if block(want, filepath.Base(path), gen, i); string(want) != string(data[i*blockSize:][:blockSize]) {
			return fmt.Errorf("block %d is of generation %d, not %d", i, generationOf(path, i, data[i*blockSize:][:blockSize]), gen)
		}
	}
	return nil
}

// generationOf finds out which change has written a block of a journal; 0: none.
func generationOf(path string, i int, data []byte) int {
	want := make([]byte, 8)
	for gen := 1; gen < 1<<12; gen++ {
		if block(want, filepath.Base(path), gen, i); bytes.HasPrefix(data, want) {
			return gen
		}
	}
	return 0
}

// TestKillSynced kills every process while files are synced after each change: size, mtime and bytes of each are those
// that were acknowledged last. VARVE_ROUNDS sets the number of rounds.
func TestKillSynced(t *testing.T) { seeds.Run(t, testKillSynced) }

func testKillSynced(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 3))
	c := start(t)
	var files []*journal
	for i := range 6 {
		files = append(files, &journal{path: filepath.Join(c.mnt, "j"+strconv.Itoa(i)), rng: rand.New(rand.NewPCG(seed, uint64(i)))})
	}
	for round := range rounds(2, 2) {
		var wg sync.WaitGroup
		for _, j := range files {
			wg.Go(func() { _ = j.run() }) // until the daemons are dead
		}
		time.Sleep(time.Duration(200+rng.IntN(1500)) * time.Millisecond) // kill at a random moment
		c.killAll()
		wg.Wait()
		c.up()
		check := func(when string) {
			for _, j := range files {
				if err := j.check(); err != nil {
					t.Fatalf("seed %d, round %d, %s after %d changes, %s: %v", seed, round, j.path, j.gen, when, err)
				}
			}
		}
		check("at once")
		if round%2 == 0 { // else the writers come back while copies are being replaced
			c.down()
			c.up()
			check("read anew")
		}
	}
	c.healed(time.Minute)
}
