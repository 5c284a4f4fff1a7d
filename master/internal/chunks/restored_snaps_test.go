package chunks

import (
	"fmt"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// inNewSnap takes a snapshot of the root, and returns a file's number in it.
func (c *cluster) inNewSnap(ino inode.Ino) inode.Ino {
	if !c.host.State().Trash().Upgraded() {
		c.follow(&state.UpgradeTrash{})
	}
	c.files++
	return ino.In(c.host.Apply(&state.CreateSnap{Root: inode.Root, Name: fmt.Sprint(c.files)}).Ino.Snap())
}

func (c *cluster) dropSnapOf(ino inode.Ino) {
	c.follow(&state.RemoveSnaps{IDs: []inode.SnapID{ino.Snap()}})
	c.follow(&state.ReapSnaps{Most: 1 << 20})
}

// The lost history removes the snapshot before or after it changes the file, or keeps it.
func TestRestoredSnapHasItsBytesOrNone(t *testing.T) {
	for name, change := range map[string]func(*cluster, inode.Ino){
		"overwritten": func(c *cluster, ino inode.Ino) { c.overwrite(ino, 4096) },
		"truncated":   func(c *cluster, ino inode.Ino) { c.truncate(ino, 4096) },
		"truncated under another leader": func(c *cluster, ino inode.Ino) {
			c.truncate(ino, 4096)
			c.changeLeader()
		},
		"truncated and shared": func(c *cluster, ino inode.Ino) {
			c.truncate(ino, 4096)
			c.share(ino)
			c.changeLeader()
		},
		"trimmed for a writer that leaves": func(c *cluster, ino inode.Ino) {
			c.truncate(ino, 4096)
			was, r := c.first(ino).Chunk, c.prepare(ino)
			c.must(r.err)
			if c.Leases.Trim(r, ino, 0, 1, Trimmed{}) == nil {
				c.t.Fatal("there was nothing to trim")
			}
			c.host.Run()
			if c.first(ino).Chunk == was {
				c.t.Fatal("it was trimmed under its old number")
			}
		},
	} {
		for _, removed := range []string{"before", "after", "never"} {
			t.Run(name+"/"+removed, func(t *testing.T) {
				c := originCluster(t, 3, "2", "2")
				for _, s := range c.servers {
					s.more |= wire.Trims
					s.brimful = removed == "before"
				}
				ino := c.written(fileSize)
				old := c.inNewSnap(ino)
				backup := c.backup()
				if c.pass(time.Second); removed == "before" {
					c.dropSnapOf(old)
				}
				change(c, ino)
				if c.pass(3 * time.Second); removed == "after" {
					c.dropSnapOf(old)
				}
				c.pass(5 * time.Second)
				size := func(ino inode.Ino) uint32 {
					loc := c.first(ino)
					return c.server(loc.Replicas[0].Server).copies[loc.Chunk].size
				}
				kept := removed == "never"
				if !kept && size(ino) != 4096 {
					t.Fatalf("the copy still has %d bytes", size(ino))
				}
				c.restore(backup)
				missing := c.Census.Counts().Missing
				if !c.readable(ino) || c.readable(old) != kept || (missing == 0) != kept || kept && size(old) != fileSize {
					t.Fatalf("the file has %+v, the snapshot %+v; %d are missing", c.first(ino), c.first(old), missing)
				}
				c.dropSnapOf(old)
				if c.pass(time.Second); c.Census.Counts().Missing > 0 || !c.readable(ino) {
					t.Fatalf("without the snapshot: %+v", c.Census.Counts())
				}
				c.must(backup.Check())
			})
		}
	}
}

func TestCutChunkGetsOneNumberForEachCut(t *testing.T) {
	for _, mixed := range []bool{false, true} {
		c := newTrimCase(t)
		c.dropSnapOf(c.inNewSnap(c.ino))
		second, longest := c.share(c.ino), c.share(c.ino)
		if mixed {
			c.setGoalOf(second, 1)
		}
		renumbered := func(bytes uint32) {
			t.Helper()
			was := c.loc.Chunk
			if n := c.Replicator.trimmer.counted(was); n < fileSize {
				t.Fatalf("a repair would copy %d bytes under the old number", n)
			}
			c.pass(2 * trimEvery)
			if c.loc = c.first(c.ino); c.loc.Chunk == was {
				t.Fatal("it has kept its number")
			}
			if c.wantSizes(bytes, bytes); c.first(c.ino).Chunk != c.loc.Chunk {
				t.Fatal("it has got yet another number")
			}
		}
		c.truncate(c.ino, 100)
		c.truncate(second, 100)
		c.truncate(longest, 5000)
		renumbered(5000)
		c.overwrite(longest, 5000) // it gets a clone
		renumbered(100)
	}
}

// An overdue schedule takes a snapshot before the chunks are adopted. That one is of the newer bytes.
func TestSnapAfterARestoreGetsTheAdoptedBytes(t *testing.T) {
	c := originCluster(t, 2, "2", "2")
	ino := c.written(fileSize)
	backup := c.backup()
	c.overwrite(ino, 4096)
	c.hold(wire.KindDigest)
	c.restore(backup)
	late := c.inNewSnap(ino)
	c.release()
	if c.pass(5 * time.Second); !c.readable(ino) || !c.readable(late) {
		t.Fatalf("the file has %+v, the snapshot %+v", c.first(ino), c.first(late))
	}
}

func TestSalvageKeepsSnapsAndFilesApart(t *testing.T) {
	for name, loss := range losses {
		for first := range 2 {
			t.Run(fmt.Sprint(name, "/", first), func(t *testing.T) {
				c := codingCluster(t, 7, "", loss.rule)
				ino := loss.lose(c)
				older := c.inNewSnap(ino)
				c.follow(&state.SetAttr{Ino: ino, Valid: inode.SetMode, Mode: 0o600})
				files := []inode.Ino{ino, c.inNewSnap(ino)}
				was := c.term.attr(files[1])
				for i, file := range []inode.Ino{files[first], files[1-first]} {
					c.host.Advance(tick)
					if reply, err := c.salvage(file); err != nil || *reply != loss.want || !c.readable(file) {
						t.Fatalf("%v: %+v, %v", file, reply, err)
					}
					if c.must(c.host.State().Check()); i == 0 && c.readable(files[1-first]) {
						t.Fatal("the other one has changed, too")
					}
				}
				if is := c.term.attr(files[1]); !c.readable(older) || is.Mtime != was.Mtime || is.Size != was.Size {
					t.Fatalf("%+v became %+v; the older snapshot is readable: %t", was, is, c.readable(older))
				}
			})
		}
	}
}

// The lost history keeps only what the shorter files count of a chunk. They all get that, and the longer one no zeros.
func TestRestoreAdoptsAPrefix(t *testing.T) {
	for name, rules := range map[string][3]string{ // in the backup, with the longer file, and without it
		"trimmed":           {"2", "2", "2"},
		"coded":             {"2", "2", "ec(2,1)"},
		"recoded":           {"ec(2,1)", "ec(2,1)", "ec(3,1)"},
		"made copies":       {"ec(2,1)", "ec(2,1)", "2"},
		"coded and recoded": {"2", "ec(2,1)", "ec(3,1)"},
	} {
		t.Run(name, func(t *testing.T) {
			c := originCluster(t, 5, "2", rules[0])
			convert := func(rule string) {
				c.defineRoot("2", rule)
				c.pass(2 * (stripeDelay + 2*time.Second))
			}
			first := c.written(fileSize)
			second, third := c.share(first), c.share(first)
			c.truncate(second, fileSize/2)
			c.truncate(third, fileSize/2)
			long := c.inNewSnap(first)
			c.truncate(first, fileSize/2)
			short := []inode.Ino{first, second, third, c.inNewSnap(second), c.inNewSnap(third)}
			c.truncate(third, fileSize/4)
			convert(rules[0])
			backup := c.backup()
			convert(rules[1])
			c.dropSnapOf(long)
			for _, ino := range short[3:] {
				c.dropSnapOf(ino)
			}
			convert(rules[2])
			c.restore(backup)
			for _, ino := range short {
				if loc := c.first(ino); !c.readable(ino) || loc.Chunk != c.first(first).Chunk {
					t.Errorf("inode %v has %+v", ino, loc)
				}
			}
			if c.readable(long) || c.Unknown.Count() > 0 {
				t.Errorf("the longer file has %+v; %d chunks are unknown", c.first(long), c.Unknown.Count())
			}
		})
	}
}

// The successor may be made for either file, and is the only copy of the longer one's bytes.
func TestAdoptedPrefixKeepsLongerFilesBytes(t *testing.T) {
	for long := range 2 {
		c := originCluster(t, 5, "2", "2")
		first := c.written(fileSize)
		files := []inode.Ino{first, c.share(first)}
		c.truncate(files[1-long], fileSize/4)
		backup := c.backup()
		c.truncate(files[long], fileSize/2)
		c.defineRoot("2", "ec(2,1)")
		c.pass(2 * (stripeDelay + 2*time.Second))
		c.restore(backup)
		if !c.readable(files[1-long]) || !c.readable(files[long]) && c.Unknown.Count() == 0 {
			t.Errorf("file %d is the longer one; the files have %+v and %+v", long, c.first(files[0]), c.first(files[1]))
		}
	}
}
