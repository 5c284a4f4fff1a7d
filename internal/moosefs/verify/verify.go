// Package verify compares two directories through their mounts, with ordinary system calls. 'varve import verify' calls
// it. It reads no metadata of MooseFS, and so also finds what the importer has misread there.
//
// comparer.mu is the only lock.
package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/inode"
	"golang.org/x/sys/unix"
)

const (
	workers     = 32
	sampleBytes = 64 << 20 // what is read or left out as one
	pieceBytes  = 1 << 20
)

var sideNames = [2]string{"MooseFS", "Varve"}

// Job is one comparison. Its counters may be read while it runs.
type Job struct {
	From, To string
	Sample   float64                 // the share of the data that is read
	Flags    int                     // of open(2) for the data, such as O_DIRECT
	Report   func(path, what string) // of a difference; one call at a time

	Inodes, Bytes, Differences atomic.Uint64
}

type comparer struct {
	*Job
	ctx  context.Context
	busy chan struct{}

	mu    sync.Mutex
	twins [2]map[uint64]uint64 // for files with hard links: the number that each has on the other side
}

// place is a name in a directory of each side.
type place struct {
	dirs       [2]*os.File
	name, path string
}

// on is short however deep the directory lies.
func (p *place) on(side int) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", p.dirs[side].Fd(), p.name)
}

// Run fails only if it cannot begin, or is interrupted.
func (j *Job) Run(ctx context.Context) error {
	top := place{name: ".", path: "."}
	for side, path := range [2]string{j.From, j.To} {
		dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
		if err != nil {
			return err
		}
		defer dir.Close()
		top.dirs[side] = dir
	}
	c := comparer{Job: j, ctx: ctx, busy: make(chan struct{}, workers), twins: [2]map[uint64]uint64{{}, {}}}
	done := make(chan struct{})
	go func() { // a read of a lost chunk may hang for minutes
		defer close(done)
		c.compare(&top)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

func (c *comparer) differ(path, format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() == nil {
		c.Differences.Add(1)
		c.Report(path, fmt.Sprintf(format, args...))
	}
}

// both calls a function for each side, and reports whether it has succeeded for both.
func both[T any](c *comparer, p *place, get func(side int) (T, error)) (got [2]T, ok bool) {
	for side := range got {
		var err error
		if got[side], err = get(side); err != nil {
			if errno, is := errors.AsType[unix.Errno](err); is {
				err = errno
			}
			c.differ(p.path, "cannot be read in %s: %v", sideNames[side], err)
			return got, false
		}
	}
	return got, true
}

func (c *comparer) compare(p *place) {
	c.Inodes.Add(1)
	st, ok := both(c, p, func(side int) (st unix.Stat_t, err error) {
		for err = unix.EINTR; errors.Is(err, unix.EINTR); {
			err = unix.Lstat(p.on(side), &st)
		}
		return st, err
	})
	if !ok {
		return
	}
	kind := st[0].Mode & unix.S_IFMT
	if kind != st[1].Mode&unix.S_IFMT {
		c.differ(p.path, "is of another type")
		return
	}
	if a, b := describe(&st[0]), describe(&st[1]); a != b {
		c.differ(p.path, "has %s in MooseFS, and %s in Varve", a, b)
	}
	if lists, ok := both(c, p, func(side int) ([]string, error) { return xattrs(p.on(side), kind) }); ok && !slices.Equal(lists[0], lists[1]) {
		c.differ(p.path, "has other extended attributes or ACLs")
	}
	switch {
	case kind == unix.S_IFDIR:
		c.directory(p)
	case !c.isFirstName(p, &st):
	case kind == unix.S_IFLNK:
		if targets, ok := both(c, p, func(side int) (string, error) { return os.Readlink(p.on(side)) }); ok && targets[0] != targets[1] {
			c.differ(p.path, "has another target")
		}
	case kind == unix.S_IFREG && st[0].Size == st[1].Size && st[0].Size > 0:
		c.data(p, st[0].Size)
	}
}

func describe(st *unix.Stat_t) string {
	text := fmt.Sprintf("mode %04o, owner %d:%d, mtime %d", st.Mode&0o7777, st.Uid, st.Gid, st.Mtim.Sec)
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		text += fmt.Sprint(", size ", st.Size)
	case unix.S_IFCHR, unix.S_IFBLK:
		text += fmt.Sprintf(", device %d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev))
	}
	return text
}

// isFirstName also checks that the same names are hard links. The counts may differ, by links outside the directory.
func (c *comparer) isFirstName(p *place, st *[2]unix.Stat_t) bool {
	if st[0].Nlink <= 1 && st[1].Nlink <= 1 {
		return true
	}
	first, same := true, true
	c.mu.Lock()
	for side, twins := range c.twins {
		if other, seen := twins[st[side].Ino]; seen {
			first, same = false, same && other == st[1-side].Ino
		} else {
			twins[st[side].Ino] = st[1-side].Ino
		}
	}
	c.mu.Unlock()
	if !same {
		c.differ(p.path, "has other hard links")
	}
	return first || !same
}

// sized calls a function that returns only the size for an empty buffer.
func sized(get func([]byte) (int, error)) ([]byte, error) {
	for b := make([]byte, 512); ; {
		n, err := get(b)
		switch {
		case errors.Is(err, unix.ERANGE) && len(b) < 64<<10:
			b = make([]byte, 64<<10)
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return nil, err
		default:
			return b[:n], nil
		}
	}
}

// xattrs asks for ACLs by name, since MooseFS does not list them.
func xattrs(path string, kind uint32) (all []string, err error) {
	list, err := sized(func(b []byte) (int, error) { return unix.Llistxattr(path, b) })
	if err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(strings.FieldsFunc(string(list), func(r rune) bool { return r == 0 }), inode.IsACL)
	if slices.Sort(names); kind != unix.S_IFLNK {
		names = append(names, inode.XattrAccess)
	}
	if kind == unix.S_IFDIR {
		names = append(names, inode.XattrDefault)
	}
	for _, name := range names {
		value, err := sized(func(b []byte) (int, error) { return unix.Lgetxattr(path, name, b) })
		switch {
		case errors.Is(err, unix.ENODATA):
		case err != nil:
			return nil, err
		case inode.IsACL(name):
			all = append(all, name+"\x00"+sortedACL(value))
		default:
			all = append(all, name+"\x00"+string(value))
		}
	}
	return all, nil
}

// sortedACL is the same for lists that differ in their order, or in the IDs of entries that have none.
func sortedACL(value []byte) string {
	var entries []string
	for e := range slices.Chunk(value[min(4, len(value)):], 8) {
		if bytes.HasPrefix(e, []byte{inode.ACLMask, 0, 0xff, 0xff}) { // as MooseFS shows that there is no mask
			continue
		}
		if e[0] != inode.ACLUser && e[0] != inode.ACLGroup {
			e = e[:min(4, len(e))]
		}
		entries = append(entries, string(e))
	}
	slices.Sort(entries)
	return strings.Join(entries, "")
}

func (c *comparer) open(p *place, flags int) (files [2]*os.File, ok bool) {
	return both(c, p, func(side int) (*os.File, error) {
		return os.OpenFile(p.on(side), flags|unix.O_NOFOLLOW|unix.O_NOATIME, 0)
	})
}

func (c *comparer) directory(p *place) {
	dirs, ok := c.open(p, unix.O_DIRECTORY)
	defer dirs[0].Close()
	defer dirs[1].Close()
	var names [2][]string
	if ok {
		names, ok = both(c, p, func(side int) ([]string, error) { return dirs[side].Readdirnames(0) })
	}
	if !ok {
		return
	}
	slices.Sort(names[0])
	slices.Sort(names[1])
	var below sync.WaitGroup
	defer below.Wait()
	for side := range names {
		for _, name := range names[side] {
			child := &place{dirs, name, strings.TrimPrefix(p.path+"/"+name, "./")}
			if _, found := slices.BinarySearch(names[1-side], name); !found {
				c.differ(child.path, "is only in %s", sideNames[side])
			} else if side == 0 && c.ctx.Err() == nil {
				c.start(&below, child)
			}
		}
	}
}

// start compares in a goroutine of its own if one is free.
func (c *comparer) start(group *sync.WaitGroup, p *place) {
	select {
	case c.busy <- struct{}{}:
		group.Go(func() {
			c.compare(p)
			<-c.busy
		})
	default:
		c.compare(p)
	}
}

func (c *comparer) data(p *place, size int64) {
	var files [2]*os.File
	var buffers [2][]byte
	defer func() { files[0].Close(); files[1].Close() }()
	for start := int64(0); start < size; start += sampleBytes {
		if rand.Float64() >= c.Sample {
			continue
		}
		if files[0] == nil {
			var ok bool
			if files, ok = c.open(p, c.Flags|unix.O_NONBLOCK); !ok {
				return
			}
			buffers = [2][]byte{make([]byte, min(size, pieceBytes)), make([]byte, min(size, pieceBytes))}
		}
		for off := start; off < min(size, start+sampleBytes) && c.ctx.Err() == nil; off += pieceBytes {
			got, ok := both(c, p, func(side int) ([]byte, error) {
				n, err := files[side].ReadAt(buffers[side][:min(size-off, pieceBytes)], off)
				if errors.Is(err, io.EOF) {
					err = nil
				}
				return buffers[side][:n], err
			})
			if ok && !bytes.Equal(got[0], got[1]) {
				c.differ(p.path, "has other bytes in the MiB from %d on", off)
				return
			} else if !ok {
				return
			}
			c.Bytes.Add(uint64(len(got[0])))
		}
	}
}
