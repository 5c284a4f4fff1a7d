package client

import (
	"bytes"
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

// TestQuotaFarFromItsLimit: writers that meet a request for room share its answer, and make none of their own.
func TestQuotaFarFromItsLimit(t *testing.T) {
	c := startCluster(t, 1, false).connect(nil)
	d := mkdir(t, c, c.Root(), "d")
	limit(t, c, d, wire.QuotaOfDir, 0, map[string]uint64{"length": 1 << 40})
	a := c.accounts.open(accountOf{dir: d})
	c.accounts.add(a, &oneInode) // so that it is never idle
	var asked atomic.Int32
	var wg sync.WaitGroup
	for range 16 {
		wg.Go(func() {
			if err := c.accounts.borrow(bg, a, inode.Usage{inode.UsedLength: 188}, quotaPatience, func() { asked.Add(1) }); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if asked.Load() > 1 {
		t.Errorf("16 writers have asked the master for room %d times", asked.Load())
	}
}

// TestAppendersUnderAQuota: a writer keeps its turn while it asks a distant master for room. Else the next one takes the
// file away, and loses it in the same way.
func TestAppendersUnderAQuota(t *testing.T) {
	const writers, each = 4, 5
	cl := startCluster(t, 1, false)
	c, distant := cl.connect(nil), startProxy(t, cl.ClientAddr)
	limit(t, c, c.Root(), wire.QuotaOfDir, 0, map[string]uint64{"length": 1 << 30})
	if err := create(t, c, "log").Close(); err != nil {
		t.Fatal(err)
	}
	var clients []*Client
	var files []*File
	for range writers {
		w := cl.connect(func(cfg *Config) { cfg.Masters = []string{distant.ln.Addr().String()} })
		clients, files = append(clients, w), append(files, open(t, w, "log"))
	}
	distant.rate.Store(5 << 10)
	defer distant.rate.Store(0)
	ctx, cancel := contextFor(time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	for _, f := range files {
		wg.Go(func() {
			defer f.Close()
			for range each {
				if _, err := f.WriteAt(ctx, []byte("line\n"), 0, WriteFlags{Append: true}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	var revoked uint64
	for _, w := range clients {
		revoked += w.met.recalls.Get()
	}
	if t.Logf("%d revocations", revoked); revoked > 3*writers*each {
		t.Errorf("%d revocations for %d appends", revoked, writers*each)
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

// TestQuotaWithHoles: of a file with holes count the pages that are filled, while it is written and afterwards. At the
// limit a program can write over what is there, and into what it has punched.
func TestQuotaWithHoles(t *testing.T) {
	cl := startCluster(t, 1, false)
	a, b := cl.connect(nil), cl.connect(nil)
	d := mkdir(t, a, a.Root(), "d")
	const chunks, page, most = 64 << 20, 4096, 40
	limit(t, a, d, wire.QuotaOfDir, 0, map[string]uint64{"size": most * page})
	f, err := createIn(a, d, "f")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	one := bytes.Repeat([]byte("x"), page)
	write(t, f, one, 0)
	if _, err := a.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetSize, Size: 20 * chunks}); err != nil {
		t.Fatalf("a greater size with holes: %v", err)
	}
	write(t, f, one, 1000*chunks)
	place := func(i int) int64 { return int64(i%12)*chunks + int64(1+i)*3*page }
	for i := range most - 2 {
		write(t, f, one, place(i))
		write(t, f, one[:100], place(i/2)+7)
		if i%10 == 9 {
			if err := f.Sync(bg, false); err != nil {
				t.Fatal(err)
			}
		}
	}
	full := func(f *File) {
		t.Helper()
		for _, off := range []int64{page, 15 * chunks, 2000 * chunks} {
			if _, err := f.WriteAt(bg, one, off, WriteFlags{}); status.CodeOf(err) != status.QuotaExceeded {
				t.Errorf("a page more at %d: %v", off, err)
			}
		}
		write(t, f, one, place(3))
	}
	full(f)
	if err := f.Allocate(bg, AllocPunchHole|AllocKeepSize, place(5), page); err != nil {
		t.Fatal(err)
	}
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	write(t, f, one, 16*chunks)
	g, err := b.OpenFile(bg, f.Ino(), syscall.O_RDWR)
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	write(t, g, one, place(20))
	full(g)
	n, err := a.GetAttr(bg, f.Ino())
	if got := cl.used(t, a, d)["size"]; err != nil || got != most*page || n.Attr.Blocks*unit != got {
		t.Errorf("%d bytes count, the file has %d blocks, want %d bytes: %v", got, n.Attr.Blocks, most*page, err)
	}
}

// TestQuotaOfNameless: a file without a name counts where it was made, and where it gets one.
func TestQuotaOfNameless(t *testing.T) {
	cl := startCluster(t, 1, false)
	a := cl.connect(nil)
	d := mkdir(t, a, a.Root(), "d")
	limit(t, a, d, wire.QuotaOfDir, 0, map[string]uint64{"length": 1 << 20})
	for i, c := range []struct {
		in   inode.Ino
		size int
		want status.Code
	}{{a.Root(), 1<<20 + 1, status.QuotaExceeded}, {d, 3 << 18, status.OK}, {a.Root(), 1 << 18, status.OK}, {a.Root(), 1, status.QuotaExceeded}} {
		f, err := createIn(a, c.in, "")
		if err != nil {
			t.Fatal(err)
		}
		write(t, f, make([]byte, c.size), 0)
		if _, err := a.Link(bg, f.Ino(), d, fmt.Sprint("l", i)); status.CodeOf(err) != c.want {
			t.Errorf("file %d gets a name: %v, want %v", i, err, c.want)
		}
		if err := errors.Join(f.Sync(bg, false), f.Close()); err != nil {
			t.Error(err)
		}
	}
}

// TestQuotaOfOpenFiles: a file that is open and has no name counts until it is closed, with and without a trash, for
// its directory and for its owner.
func TestQuotaOfOpenFiles(t *testing.T) {
	cl := startCluster(t, 1, false)
	var wg sync.WaitGroup
	defer wg.Wait()
	for i, how := range []string{"removed", "removed to the trash", "removed by another mount", "replaced", "never named", "of a user"} {
		a, b, user := cl.connect(nil), cl.connect(nil), uint32(100+i)
		d := mkdir(t, a, a.Root(), how)
		of := wire.QuotaOfDir
		if how == "of a user" {
			of = wire.QuotaOfUser
		}
		limit(t, a, d, of, user, map[string]uint64{"size": 1 << 20})
		create := func(name string) (*File, error) {
			_, f, err := a.Create(bg, wire.Make{Parent: d, Name: name, Mode: 0o644, Uid: user}, syscall.O_RDWR)
			return f, err
		}
		wg.Go(func() { // side by side: each waits for a close that does not come
			if err := fillUnnamed(a, b, d, how, create); err != nil {
				t.Errorf("%s: %v", how, err)
			}
		})
	}
}

// fillUnnamed has a file lose its name and fill a quota of 1 MiB.
func fillUnnamed(a, b *Client, d inode.Ino, how string, create func(name string) (*File, error)) error {
	name, half := "f", make([]byte, 1<<19)
	if how == "never named" {
		name = ""
	}
	f, err := create(name)
	if err != nil {
		return err
	}
	g, err := create("g")
	if err != nil {
		return err
	}
	defer g.Close()
	put := func(f *File, off int64) error { _, err := f.WriteAt(bg, half, off, WriteFlags{}); return err }
	err = errors.Join(put(f, 0), f.Sync(bg, false))
	switch how {
	case "removed to the trash":
		_, e := a.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetTrash, Trash: 3600})
		err = errors.Join(err, e, a.Remove(bg, d, name, false))
	case "removed by another mount":
		err = errors.Join(err, b.Remove(bg, d, name, false))
	case "replaced":
		err = errors.Join(err, a.Rename(bg, d, "g", d, name, 0))
	case "removed", "of a user":
		err = errors.Join(err, a.Remove(bg, d, name, false))
	}
	if err = errors.Join(err, put(f, 1<<19), f.Sync(bg, false)); err != nil {
		return err
	}
	if err := put(f, 1<<20); status.CodeOf(err) != status.QuotaExceeded {
		return fmt.Errorf("past the limit: %v", err)
	}
	return errors.Join(f.Close(), put(g, 0), put(g, 1<<19))
}

// TestQuotaOfSharedChunks: chunks that a file gets into its holes need room, and a new group does whoever is named as owner.
func TestQuotaOfSharedChunks(t *testing.T) {
	cl := startCluster(t, 1, false)
	a := cl.connect(nil)
	d := mkdir(t, a, a.Root(), "d")
	const size = 2 << 20
	limit(t, a, d, wire.QuotaOfDir, 0, map[string]uint64{"size": size / 2})
	limit(t, a, d, wire.QuotaOfGroup, 7, map[string]uint64{"size": size / 2})
	from, err := createIn(a, a.Root(), "from")
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	write(t, from, make([]byte, size), 0)
	to, err := createIn(a, d, "to")
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	if _, err := a.SetAttr(bg, to.Ino(), wire.SetAttr{Valid: wire.SetSize, Size: size}); err != nil {
		t.Fatal(err)
	}
	if n, _ := a.CopyRange(bg, from, 0, to, 0, size); n > size/2 {
		t.Errorf("%d bytes were copied into holes", n)
	}
	_, err = a.SetAttr(bg, from.Ino(), wire.SetAttr{Valid: wire.SetUid | wire.SetGid, Gid: 7})
	if status.CodeOf(err) != status.QuotaExceeded {
		t.Errorf("chown with the same user and a group without room: %v", err)
	}
}
