package chunkd

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/internal/json"
)

// Every disk of a server has a list of all of them, so that any of them may be lost. It tells a
// directory that is to become a disk from one whose disk is not mounted: to make a store there
// would fill the disk below the mount point. It goes by the identities in the stores, never by
// device numbers, which change.

const (
	knownName = "disks"  // of the list's file
	knownHalf = 32 << 10 // bytes; the halves of the file are written in turn
	knownHead = 8        // bytes of length and checksum before the list

	listWait = 10 * time.Second // for the other disks when one has the list

	// newDiskName is the file by which an operator says that what is in a disk's place is
	// another one, to be taken in.
	newDiskName = "new-disk"
)

// known is the list. It is stored as JSON: fields may be added.
type known struct {
	Number uint64            `json:"number"` // the highest one counts
	Disks  map[string]uint64 `json:"disks"`  // by directory

	// Draining are the disks that a master has ordered to drain. After a start they take no chunk before it can say so.
	Draining []uint64 `json:"draining,omitempty"`
}

// has tells whether a disk is in the list, in whatever place.
func (k *known) has(id uint64) bool {
	for _, other := range k.Disks {
		if other == id {
			return true
		}
	}
	return false
}

// learn takes the list of a disk over if it is newer.
func (k *known) learn(d engine.Disk) error {
	f, err := d.Open(knownName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // a store of a version without lists
	}
	if err != nil {
		return err
	}
	b := engine.Alloc(knownHalf)
	defer engine.Free(b)
	for off := int64(0); off < min(f.Size(), 2*knownHalf); off += knownHalf {
		if err := f.ReadAt(b, off); err != nil {
			return errors.Join(err, f.Close())
		}
		if other, ok := decodeKnown(b); ok && other.Number > k.Number {
			*k = other
		}
	}
	return f.Close()
}

func decodeKnown(b []byte) (k known, ok bool) {
	n := binary.LittleEndian.Uint32(b)
	if n == 0 || n > knownHalf-knownHead || chunk.Sum(b[knownHead:][:n]) != binary.LittleEndian.Uint32(b[4:]) {
		return k, false // never written, or torn: the other half has the list before
	}
	return k, json.Unmarshal(b[knownHead:][:n], &k) == nil
}

// store writes the list to a disk.
func (k *known) store(d engine.Disk) error {
	list, err := json.Marshal(k)
	if err != nil {
		return err
	}
	if len(list) > knownHalf-knownHead {
		return fmt.Errorf("the list of disks takes %d bytes", len(list))
	}
	f, err := d.Open(knownName)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = d.Create(knownName, 2*knownHalf)
	}
	if err != nil {
		return err
	}
	b := engine.Alloc(knownHalf)
	defer engine.Free(b)
	clear(b[copy(b[knownHead:], list)+knownHead:])
	binary.LittleEndian.PutUint32(b, uint32(len(list)))
	binary.LittleEndian.PutUint32(b[4:], chunk.Sum(list))
	return errors.Join(engine.Do(f, engine.WriteSync, b, int64(k.Number%2)*knownHalf), f.Close())
}

// diskList keeps the list of this server up to date on its disks.
type diskList struct {
	writing sync.Mutex // held by remember; taken before mu

	mu    sync.Mutex
	now   known // its map is replaced, never changed
	stale bool  // a disk has another list
}

func (l *diskList) get() known {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.now
}

// met notes which list a disk has that begins to serve.
func (l *diskList) met(k known) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stale = l.stale || k.Number != l.now.Number
	l.now.Number = max(l.now.Number, k.Number)
}

// drain notes which disks drain, and tells whether that is news.
func (l *diskList) drain(disks []uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	news := !slices.Equal(l.now.Draining, disks)
	l.now.Draining, l.stale = disks, l.stale || news
	return news
}

// next makes the list of some disks the present one, and tells whether it has to be written.
func (l *diskList) next(all []*disk) (known, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	disks := make(map[string]uint64)
	for _, d := range all {
		id := d.id
		if d.store == nil { // a disk that cannot be opened keeps its place
			id = l.now.Disks[d.path]
		}
		if id != 0 {
			disks[d.path] = id
		}
	}
	if maps.Equal(disks, l.now.Disks) && !l.stale {
		return l.now, false
	}
	l.now, l.stale = known{l.now.Number + 1, disks, l.now.Draining}, false
	return l.now, true
}

// remember brings the list up to date on all disks, if anything has changed. coming are about to take their places.
func (s *shelf) remember(coming ...*disk) {
	l := &s.known
	l.writing.Lock()
	defer l.writing.Unlock()
	list, changed := l.next(slices.Concat(s.all(), coming))
	if !changed {
		return
	}
	disks := append(s.keepers(), coming...)
	done, _ := onMost(disks, listWait, func(d *disk) error {
		err := list.store(d.eng)
		d.checks.Report(checks.DiskList, err)
		if err != nil {
			d.log.Warn("the list of this server's disks is not stored", "dir", d.path, "err", err)
		}
		return err
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stale = l.stale || done < len(disks)
}

// vacant tells whether a directory is missing, or has no files but perhaps the one that says
// that it is a new disk. Nothing is changed there.
func vacant(dir string) bool {
	info, err := os.Stat(dir)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist) && !strings.HasPrefix(filepath.Clean(dir), "/dev/")
	}
	if !info.IsDir() {
		return false
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if name := e.Name(); e.Type().IsRegular() && name[0] != '.' && name != newDiskName {
			return false
		}
	}
	return err == nil
}

// saidNew tells whether an operator has said that a directory is a new disk.
func saidNew(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, newDiskName))
	return err == nil
}

// missing is what is wrong with a directory whose disk is not there.
func missing(dir string, id uint64, there string) error {
	return fmt.Errorf("%s, and disk %016x of this server belongs there: is it mounted? If a new disk has replaced it, create the file %s", there, id, filepath.Join(dir, newDiskName))
}
