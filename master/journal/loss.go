package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/master/journal/files"
)

// Lost files. A voter that lacks the end of its log has lost its term and vote with it. Unlike one with amnesia, it
// cannot tell which leader has all that it has acknowledged. So it does not start, and an operator replaces it.

// newestName is a copy of the header of the newest log file. Without it, the older files would pass for a whole log.
const newestName = "newest"

// noteNewest records that a file was begun, before that gets its first frame. It overwrites a page in place, which
// needs neither room nor a journal commit of the host's file system.
func noteNewest(dir files.Dir, h header) error {
	if size, err := dir.Size(newestName); err != nil || size != page {
		err = dir.Fill(newestName, page)
		if errors.Is(err, syscall.ENOSPC) {
			return nil // a voter that is upgraded on a full disk must start; it tries again with its next file
		}
		if err = errors.Join(err, dir.Sync()); err != nil {
			return err
		}
	}
	f, err := dir.Open(newestName, true)
	if err != nil {
		return err
	}
	b := engine.Alloc(page)
	defer engine.Free(b)
	return errors.Join(f.WriteSync(encodeHeader(b[:0], &h), 0), f.Close())
}

// next is the number of the file that follows the log.
func (r *recovery) next() uint64 {
	if r.tail == nil {
		return 1
	}
	return r.tail.head.Number + 1
}

// lostEnd reports whether the log once had a later file than it has now.
func (r *recovery) lostEnd() (bool, error) {
	b, err := r.dir.Read(newestName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if h, err := decodeHeader(b); err == nil {
		return h.Number >= r.next(), nil
	}
	// The copy is torn, lost, or was never made. A file that was made ready still shows a gap before it.
	return len(r.spares) > 0 && r.spares[len(r.spares)-1] > r.next(), nil
}

// giveUpEnd removes what lostEnd goes by.
func (r *recovery) giveUpEnd() error {
	for _, n := range r.spares {
		if err := r.dir.Remove(fileName(n)); err != nil {
			return err
		}
	}
	if err := r.dir.Remove(newestName); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return r.dir.Sync()
}

// checkLoss fails if the directory has lost a file that holds promises of this voter. id is zero if its file is missing.
func (l *Log) checkLoss(r *recovery, id *identity) error {
	lost, err := r.lostEnd()
	if err != nil {
		return err
	}
	// With Await a log has its identity before its first file, and that before it has members or gets an image.
	shared := l.cfg.Await && (len(id.List) > 1 || id.Self == 0 && len(l.cfg.Peers) > 1)
	switch {
	case r.tail == nil && (lost || shared && (id.Self != 0 || l.cfg.Applied > 0)):
		return l.advise(fmt.Errorf("%s: the files of the changelog are missing", l.dir.Path("")))
	case lost:
		return l.advise(fmt.Errorf("%s is missing or blank, and with it the end of the changelog", r.path(r.next())))
	case r.tail != nil && shared && id.Self == 0:
		return l.advise(fmt.Errorf("%s is missing", l.dir.Path(membersName)))
	}
	return nil
}

// advise adds to an error about damaged or missing files what the operator can do.
func (l *Log) advise(err error) error {
	if _, unreadable := errors.AsType[*fs.PathError](err); unreadable {
		return err // it may only lack a permission
	}
	if l.single {
		return fmt.Errorf("%w. Put back any file that was moved. Otherwise run 'varve master recover' on a backup, or on a copy "+
			"of this directory without the *.wal files from the bad one on; the later changes are then lost", err)
	}
	return fmt.Errorf("%w. A voter cannot run on a part of its files: put back any that were moved. Otherwise run 'varve master "+
		"remove %d', start this one on an empty directory under a number that no voter has had, and 'varve master add' that. "+
		"If most voters are lost, see 'varve master recover --help'", err, l.cfg.ID)
}
