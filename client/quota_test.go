package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// limit sets hard limits by one of the quotas' names: "dir", "user" or "group".
func limit(t *testing.T, c *Client, ino inode.Ino, of string, id uint32, limits map[string]uint64) {
	t.Helper()
	args := wire.QuotaArgs{Ino: uint64(ino), Of: of, ID: id, Hard: map[string]*uint64{}}
	for name, n := range limits {
		args.Hard[name] = &n
	}
	text, err := json.Marshal(args)
	if err == nil {
		_, err = c.Ask(bg, ino, wire.AskSetQuota, text)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) used(t *testing.T, cl *Client, ino inode.Ino) map[string]uint64 {
	t.Helper()
	text, err := json.Marshal(wire.QuotaArgs{Ino: uint64(ino), Of: wire.QuotaOfDir})
	var info wire.QuotaInfo
	if err == nil {
		if text, err = cl.Ask(bg, ino, wire.AskGetQuota, text); err == nil {
			err = json.Unmarshal(text, &info)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return info.Used
}

func createIn(c *Client, dir inode.Ino, name string) (*File, error) {
	_, f, err := c.Create(bg, wire.Make{Parent: dir, Name: name, Mode: 0o644}, syscall.O_RDWR)
	return f, err
}

// TestQuotaIsKept: writers on several mounts together never get more than the limit, get almost all of it, and lose nothing of what was
// accepted. What is removed can be used again at once.
func TestQuotaIsKept(t *testing.T) {
	cl := startCluster(t, 2, false)
	const most = 24 << 20
	mounts := []*Client{cl.connect(nil), cl.connect(nil), cl.connect(nil)}
	d := mkdir(t, mounts[0], mounts[0].Root(), "d")
	limit(t, mounts[0], d, wire.QuotaOfDir, 0, map[string]uint64{"length": most})
	var accepted atomic.Int64
	var wg sync.WaitGroup
	files := make([]*File, 2*len(mounts))
	sizes := make([]int64, len(files))
	for i := range files {
		c, rng := mounts[i%len(mounts)], rand.New(rand.NewPCG(uint64(i), 5))
		f, err := createIn(c, d, fmt.Sprint("f", i))
		if err != nil {
			t.Fatal(err)
		}
		files[i] = f
		wg.Go(func() {
			for {
				p := bytes.Repeat([]byte{byte(i + 1)}, 1+rng.IntN(128<<10))
				n, err := f.WriteAt(bg, p, sizes[i], WriteFlags{})
				if err != nil {
					if status.CodeOf(err) != status.QuotaExceeded {
						t.Errorf("file %d at %d: %v", i, sizes[i], err)
					}
					return
				}
				sizes[i] += int64(n)
				accepted.Add(int64(n))
			}
		})
	}
	wg.Wait()
	if sum := accepted.Load(); sum > most || sum < most-int64(len(files))*(128<<10) {
		t.Errorf("%d bytes were accepted under a quota of %d", sum, int64(most))
	}
	for i, f := range files {
		if err := f.Sync(bg, false); err != nil {
			t.Errorf("file %d: %v", i, err)
		}
		n := mounts[(i+1)%len(mounts)]
		other, err := n.OpenFile(bg, f.Ino(), syscall.O_RDONLY)
		if err != nil {
			t.Fatal(err)
		}
		if got := read(t, other, 0, int(sizes[i])+1); !bytes.Equal(got, bytes.Repeat([]byte{byte(i + 1)}, int(sizes[i]))) {
			t.Errorf("file %d has %d bytes of %d, or other ones", i, len(got), sizes[i])
		}
		_ = other.Close()
	}
	if used := cl.used(t, mounts[0], d)["length"]; used != uint64(accepted.Load()) {
		t.Errorf("the master counts %d bytes of %d", used, accepted.Load())
	}
	_ = files[0].Close()
	if err := mounts[1].Remove(bg, d, "f0", false); err != nil {
		t.Fatal(err)
	}
	for off := int64(0); off < sizes[0]; off += blockSize {
		if _, err := files[1].WriteAt(bg, make([]byte, min(blockSize, sizes[0]-off)), sizes[1]+off, WriteFlags{}); err != nil {
			t.Fatalf("behind %d of %d bytes that were removed: %v", off, sizes[0], err)
		}
	}
	for _, f := range files[1:] {
		_ = f.Close()
	}
}

// TestQuotaOfNames: files are made without the master as long as there is room, and never more than that.
func TestQuotaOfNames(t *testing.T) {
	cl := startCluster(t, 1, false)
	a := cl.connect(nil)
	d := mkdir(t, a, a.Root(), "d")
	sub := mkdir(t, a, d, "sub")
	limit(t, a, d, wire.QuotaOfDir, 0, map[string]uint64{"inodes": 60})
	early, made := a.met.early.Get(), 0
	var err error
	for ; err == nil && made < 100; made++ {
		_, _ = a.Lookup(bg, sub, fmt.Sprint("f", made)) // as the kernel does: a recall may have made the directory's names unknown
		var f *File
		if f, err = createIn(a, sub, fmt.Sprint("f", made)); err == nil {
			_ = f.Close()
		}
	}
	if status.CodeOf(err) != status.QuotaExceeded || made != 60 {
		t.Errorf("the %dth file: %v", made, err)
	}
	if n := a.met.early.Get() - early; n < 40 {
		t.Errorf("%d of the files were made early", n)
	}
	other := mkdir(t, a, a.Root(), "other")
	if err := a.Rename(bg, other, "x", d, "x", 0); status.CodeOf(err) != status.NotFound {
		t.Errorf("a name that does not exist: %v", err)
	}
	mkdir(t, a, other, "x")
	if err := a.Rename(bg, other, "x", d, "x", 0); status.CodeOf(err) != status.QuotaExceeded {
		t.Errorf("a directory was moved to a full one: %v", err)
	}
	if err := a.Rename(bg, sub, "f1", d, "f1", 0); err != nil {
		t.Errorf("within the full directory: %v", err)
	}
	if err := a.Rename(bg, sub, "f2", other, "f2", 0); err != nil {
		t.Errorf("out of the full directory: %v", err)
	}
	if err := a.Rename(bg, other, "x", d, "x", 0); err != nil {
		t.Errorf("to a directory that has room again: %v", err)
	}
}

// TestQuotaOfOwner: a user has a quota wherever he makes something, and others have none.
func TestQuotaOfOwner(t *testing.T) {
	cl := startCluster(t, 1, false)
	a := cl.connect(nil)
	const user, group = 1000, 50
	limit(t, a, a.Root(), wire.QuotaOfUser, user, map[string]uint64{"length": 1 << 20})
	limit(t, a, a.Root(), wire.QuotaOfGroup, group, map[string]uint64{"inodes": 1})
	made := func(name string, uid, gid uint32) (*File, error) {
		_, f, err := a.Create(bg, wire.Make{Parent: a.Root(), Name: name, Mode: 0o644, Uid: uid, Gid: gid}, syscall.O_RDWR)
		return f, err
	}
	his, err := made("his", user, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer his.Close()
	write(t, his, make([]byte, 1<<20), 0)
	if _, err := his.WriteAt(bg, []byte("x"), 1<<20, WriteFlags{}); status.CodeOf(err) != status.QuotaExceeded {
		t.Errorf("more than his quota: %v", err)
	}
	write(t, his, make([]byte, 1<<20), 0) // what is there can be written again
	free, err := made("free", 7, group)
	if err != nil {
		t.Fatal(err)
	}
	defer free.Close()
	write(t, free, make([]byte, 3<<20), 0)
	if _, err := made("second", 7, group); status.CodeOf(err) != status.QuotaExceeded {
		t.Errorf("a second file of the group: %v", err)
	}
	if _, err := a.SetAttr(bg, his.Ino(), wire.SetAttr{Valid: wire.SetGid, Gid: group}); status.CodeOf(err) != status.QuotaExceeded {
		t.Errorf("a file was given to a group that has enough: %v", err)
	}
	if _, err := a.SetAttr(bg, free.Ino(), wire.SetAttr{Valid: wire.SetUid | wire.SetGid, Uid: user}); err != nil {
		t.Errorf("root gives a file away: %v", err)
	}
}

// TestQuotaWithHoles: of a file with holes counts what is in chunks, whether it is written ahead of the end or into a hole.
func TestQuotaWithHoles(t *testing.T) {
	cl := startCluster(t, 1, false)
	a := cl.connect(nil)
	d := mkdir(t, a, a.Root(), "d")
	const chunks = 64 << 20
	limit(t, a, d, wire.QuotaOfDir, 0, map[string]uint64{"size": 4 * chunks})
	f, err := createIn(a, d, "f")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	write(t, f, []byte("at the beginning"), 0)
	write(t, f, []byte("far away"), 1000*chunks)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	for i, want := range []status.Code{status.OK, status.OK, status.QuotaExceeded, status.QuotaExceeded} {
		if _, err := f.WriteAt(bg, []byte("in a hole"), int64(i+5)*chunks, WriteFlags{}); status.CodeOf(err) != want {
			t.Errorf("hole %d: %v, want %v", i, err, want)
		}
	}
	write(t, f, []byte("where there is something"), 5*chunks+100)
	if err := f.Sync(bg, false); err != nil {
		t.Error(err)
	}
	if _, err := a.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetSize, Size: 1 << 50}); err != nil {
		t.Errorf("a greater size with holes: %v", err)
	}
}

// TestQuotaOfNameless: a file without a name counts when it gets one.
func TestQuotaOfNameless(t *testing.T) {
	cl := startCluster(t, 1, false)
	a := cl.connect(nil)
	d := mkdir(t, a, a.Root(), "d")
	limit(t, a, d, wire.QuotaOfDir, 0, map[string]uint64{"length": 1 << 20})
	for i, size := range []int{1<<20 + 1, 1 << 19, 1 << 19, 1} {
		f, err := createIn(a, d, "")
		if err != nil {
			t.Fatal(err)
		}
		write(t, f, make([]byte, size), 0)
		want := status.OK
		if i == 0 || i == 3 {
			want = status.QuotaExceeded
		}
		if _, err := a.Link(bg, f.Ino(), d, fmt.Sprint("l", i)); status.CodeOf(err) != want {
			t.Errorf("file %d gets a name: %v, want %v", i, err, want)
		}
		if err := f.Sync(bg, false); err != nil {
			t.Error(err)
		}
		_ = f.Close()
	}
}

// TestLinkWhileQuotaGoes: a file without a name gets one although the quota under which it began to borrow is removed.
func TestLinkWhileQuotaGoes(t *testing.T) {
	cl := startCluster(t, 1, false)
	a := cl.connect(nil)
	d := mkdir(t, a, a.Root(), "d")
	limit(t, a, d, wire.QuotaOfDir, 0, map[string]uint64{"length": 1 << 20})
	f, err := createIn(a, d, "")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	write(t, f, []byte("text"), 0)
	account := a.accounts.open(accountOf{dir: d})
	account.turn <- struct{}{}
	used := func() int64 {
		a.accounts.mu.Lock()
		defer a.accounts.mu.Unlock()
		return account.used
	}
	ctx, cancel := context.WithTimeout(bg, 20*time.Second)
	defer cancel()
	before, done := used(), make(chan error, 1)
	go func() {
		_, err := a.Link(ctx, f.Ino(), d, "name")
		done <- err
	}()
	eventually(t, "the link has found the account", func() bool { return used() != before })
	text, err := json.Marshal(wire.QuotaArgs{Ino: uint64(d), Of: wire.QuotaOfDir, Hard: map[string]*uint64{"length": nil}})
	if err == nil {
		_, err = a.Ask(bg, d, wire.AskSetQuota, text)
	}
	<-account.turn
	if err = errors.Join(err, <-done); err != nil {
		t.Fatal(err)
	}
}
