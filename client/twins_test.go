package client

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// TestTwins: a mount that changes attributes before the master knows gives the same answers, at every moment,
// as one that asks the master for each change, and leaves the same for others to see.
func TestTwins(t *testing.T) { compareTwins(t, biography) }

// twinLife changes a directory as a seed says, and tells what the mounts have answered.
type twinLife func(t *testing.T, c, other *Client, dir inode.Ino, seed uint64) []string

// twinShards is how many clusters share the seeds. A life is a long chain of round trips.
const twinShards = 3

// compareTwins has both kinds of mount live the same lives, each in a new directory, and compares what they tell.
func compareTwins(t *testing.T, life twinLife) {
	t.Parallel()
	for shard := range uint64(twinShards) {
		t.Run(fmt.Sprint(shard), func(t *testing.T) { compareShard(t, life, shard) })
	}
}

func compareShard(t *testing.T, life twinLife, shard uint64) {
	const each = 50
	cl := startCluster(t, 1, false)
	p := startProxy(t, cl.ClientAddr)
	async := cl.connect(func(c *Config) { c.Masters = []string{p.ln.Addr().String()} })
	direct, other := cl.connect(func(c *Config) { c.Intents = "" }), cl.connect(nil)
	one, two := alone(t, async, "async"), mkdir(t, direct, direct.Root(), "direct")
	for seed := range seeds.Of(t, twinShards*each) {
		if seed/each%twinShards != shard {
			continue
		}
		here, there := mkdir(t, async, one, fmt.Sprint(seed)), mkdir(t, direct, two, fmt.Sprint(seed))
		if err := async.async.drain(bg); err != nil {
			t.Fatal(err)
		}
		if seed%3 == 0 { // the connection to the master breaks on the way
			defer time.AfterFunc(time.Duration(seed%40)*time.Millisecond/2, func() { p.part(false) }).Stop()
		}
		got, want := life(t, async, other, here, seed), life(t, direct, other, there, seed)
		for i := range want {
			if got[i] != want[i] {
				t.Errorf("seed %d:\n%s\nwhere the other has\n%s", seed, strings.Join(got[:i+1], "\n"), want[i])
				break
			}
		}
	}
}

var twinXattrs = []string{"user.a", "user.b", inode.XattrCaps, inode.XattrAccess}

// biography makes a file, changes it and looks at it as the seed says, and returns all answers.
func biography(t *testing.T, c, other *Client, dir inode.Ino, seed uint64) (lines []string) {
	t.Helper()
	f, err := createIn(c, dir, fmt.Sprint(seed))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	rng := rand.New(rand.NewPCG(seed, 0))
	var commits sync.WaitGroup
	defer commits.Wait()
	for range 12 {
		what, err := changeTwin(f, dir, rng)
		lines = append(lines, fmt.Sprintf("%s: %v", what, status.CodeOf(err)))
		if rng.IntN(3) == 0 && seed%2 == 0 && c.cfg.Intents != "" {
			commitSlowly(t, f.n, &commits)
		}
		if rng.IntN(2) == 0 {
			lines = append(lines, lookAtTwin(c, f.Ino(), rng.IntN(3), twinXattrs[rng.IntN(len(twinXattrs))]))
		}
	}
	if _, err := other.Lookup(bg, dir, fmt.Sprint(seed)); err != nil {
		t.Fatal(err)
	}
	for how := range 3 {
		lines = append(lines, "elsewhere "+lookAtTwin(other, f.Ino(), how, inode.XattrAccess))
	}
	return lines
}

// commitSlowly begins a Commit that leaves a while after it was composed, as one of many files does on a busy machine.
func commitSlowly(t *testing.T, n *node, done *sync.WaitGroup) {
	t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := errors.Join(n.proto.AwaitLogged(bg), n.proto.FlushDurable(bg)); err != nil {
		t.Fatal(err)
	}
	if !n.file().Claim() {
		return
	}
	m, useful := n.proto.Compose(writeback.CommitNews)
	if !useful {
		n.data.Unclaim()
		return
	}
	done.Go(func() {
		time.Sleep(2 * gatherTime)
		var reply wire.CommitReply
		_ = n.c.ses.Do(bg, &wire.Commit{Files: []wire.CommitFile{m}}, &reply, func(_ *session.Call, err error) {
			n.mu.Lock()
			defer n.mu.Unlock()
			if err = n.proto.Committed(&m, &reply, 0, err); err != nil && !errors.Is(err, status.NoLease) { // the file may be removed by now
				t.Error(err)
			}
		})
	})
}

func changeTwin(f *File, dir inode.Ino, rng *rand.Rand) (what string, err error) {
	c, ino := f.c, f.Ino()
	name, n := twinXattrs[rng.IntN(len(twinXattrs))], rng.Uint32N(0o10000)
	set := wire.SetAttr{Mode: n, Uid: n, Size: uint64(n), Mtime: int64(n)}
	switch rng.IntN(12) {
	case 0, 1, 2:
		value := []byte(fmt.Sprint(n))
		if name == inode.XattrAccess {
			value = twinACL(n)
		}
		flags := []uint32{0, 0, 0, inode.XattrCreate, inode.XattrReplace}[rng.IntN(5)]
		return fmt.Sprintf("set %s %o, flags %d", name, n, flags), c.SetXattr(bg, ino, name, value, flags, false)
	case 3:
		return "remove " + name, c.RemoveXattr(bg, ino, name)
	case 4, 5:
		_, err = f.WriteAt(bg, []byte("x"), int64(n), WriteFlags{Kill: n%2 == 0, Sync: c.cfg.Intents == ""})
		return fmt.Sprint("write at ", n), err
	case 6:
		_, err = c.Link(bg, ino, dir, fmt.Sprint(ino, "-", n))
		return "link", err
	case 7, 8:
		what, set.Valid = "chmod", wire.SetMode
	case 9:
		what, set.Valid = "chown", wire.SetUid
	case 10:
		what, set.Valid = "touch", wire.SetMtime
	default:
		what, set.Valid = "truncate", wire.SetSize
	}
	_, err = c.SetAttr(bg, ino, set)
	return fmt.Sprintf("%s %o", what, n), err
}

// twinACL is an access list with a named user, as the kernel encodes it.
func twinACL(perms uint32) []byte {
	var acl inode.ACL
	for i, tag := range []uint16{inode.ACLUserObj, inode.ACLUser, inode.ACLGroupObj, inode.ACLMask, inode.ACLOther} {
		acl = append(acl, inode.ACLEntry{Tag: tag, Perm: uint16(perms >> i & 7), ID: inode.ACLNoID})
	}
	acl[1].ID = 1000
	return acl.Encode()
}

func lookAtTwin(c *Client, ino inode.Ino, how int, name string) string {
	switch how {
	case 0:
		n, err := c.GetAttr(bg, ino)
		return fmt.Sprintf("%s: %v", showAttr(&n.Attr), status.CodeOf(err))
	case 1:
		names, err := c.ListXattr(bg, ino)
		return fmt.Sprintf("names %q: %v", names, status.CodeOf(err))
	}
	value, err := c.GetXattr(bg, ino, name)
	return fmt.Sprintf("%s is %x: %v", name, value, status.CodeOf(err))
}

// showAttr is what twins have in common: of the time of writing only one that was set.
func showAttr(a *inode.Attr) string {
	return fmt.Sprintf("%v %o, owner %d:%d, size %d, %d links, time %o", a.Kind, a.Mode, a.Uid, a.Gid, a.Size, a.Nlink, min(a.Mtime, 0o10000))
}
