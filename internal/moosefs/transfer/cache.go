package transfer

import (
	"errors"
	"slices"

	"github.com/varvefs/varve/internal/moosefs/metadata"
)

var errStaleMount = errors.New("the mount of --from may show former bytes of files that it has read, since MooseFS does not tell it " +
	"of mfsappendchunks; unmount it, mount it again, and repeat the command")

// mountCache says whether a mount may have cached a file's former chunks. A mount remembers chunks for as long as it
// has their file acquired, which is until 11 minutes after any program has read it. The master tells it of writes, but
// not of a file that is cut at the border of a chunk and then appended to. So a file that it holds is trusted only if
// all lines since it was acquired are known, and none has appended to it.
type mountCache struct {
	session uint32
	next    uint64                // the version of the next line
	trusted map[metadata.Ino]bool // by the lines
	others  bool                  // whether the remaining files are trusted
}

// newMountCache goes on from the check that the same mount has passed for the base.
func newMountCache(session uint32, base *pass) *mountCache {
	return &mountCache{session: session, next: base.Version, trusted: map[metadata.Ino]bool{}, others: session == base.Session}
}

// see may get a line twice in a row, and lines from before the base.
func (c *mountCache) see(l metadata.Line) {
	if l.Version > c.next || !l.Known() {
		c.forget()
	}
	c.next = max(c.next, l.Version+1)
	switch ino, acquires := l.Held(c.session); {
	case l.Appends():
		c.trusted[l.Edited()] = false
	case acquires:
		c.trusted[ino] = true
	default:
		delete(c.trusted, ino)
	}
}

func (c *mountCache) forget() {
	clear(c.trusted)
	c.others = false
}

// check looks at the files of all of MooseFS, since any may be moved into the directory.
func (c *mountCache) check(t *metadata.Tree) error {
	if c.next < t.Version {
		c.forget()
	}
	if slices.ContainsFunc(t.OpenIn(c.session), func(ino metadata.Ino) bool {
		trusted, seen := c.trusted[ino]
		return !trusted && (seen || !c.others) && t.Attr(ino).Kind != metadata.Dir
	}) {
		return errStaleMount
	}
	return nil
}

// checkSession is for a pass that another command may have begun. A mount that is newer than the pass can have missed
// only later lines, and the next pass copies again what those have appended to.
func (im *Import) checkSession(p *pass) error {
	session, err := im.Source.Session()
	if err == nil && session != p.Session && session <= p.LastSession {
		return errStaleMount
	}
	return err
}
