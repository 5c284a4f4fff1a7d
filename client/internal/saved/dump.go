package saved

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/varvefs/varve/clock"
)

// Dump prints the state in a file, but for its key. Another process may have it.
func Dump(w io.Writer, file *os.File) error {
	s, err := Inspect(file)
	if err != nil {
		return err
	}
	x, o, now := s.Session, s.Origin(), int64(clock.Boot())
	fmt.Fprintf(w, "session: {ID:%d Epoch:%d Root:%d Lease:%d Replay:%d Writable:%v Suspended:%v} at %d\n",
		x.ID.Load(), x.Epoch.Load(), x.Root.Load(), x.Lease.Load(), x.Replay.Load(), x.Writable.Load(), x.Suspended.Load(), now)
	fmt.Fprintf(w, "origin: {Cluster:%q Masters:%q Intents:%q}\n", o.Cluster, o.Masters, o.Intents)
	s.Inodes.Dump(w, "inode")
	s.Files.Dump(w, "file")
	s.Locks.Dump(w, "lock")
	s.Asked.Dump(w, "lock request")
	names := s.Names.Cached(now)
	for _, dir := range slices.Sorted(maps.Keys(names)) {
		fmt.Fprintf(w, "names in %d: %q\n", dir, names[dir])
	}
	return s.Close()
}
