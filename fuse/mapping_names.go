package fuse

import (
	"sync"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/permit"
)

// searched are the directories whose names the kernel may have although root is mapped. The kernel lets root follow every
// cached name, so it must keep none that the mapped root may not look up.
type searched struct {
	mu     sync.RWMutex
	ctimes map[inode.Ino]int64 // at which the mapped root could search each
}

func (s *searched) add(dir *inode.Attr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctimes == nil {
		s.ctimes = map[inode.Ino]int64{}
	}
	s.ctimes[dir.Ino] = dir.Ctime
}

func (s *searched) at(dir inode.Ino) (ctime int64, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	ctime, ok = s.ctimes[dir]
	return ctime, ok
}

// changed reports whether one of them may have become private.
func (s *searched) changed(dir *inode.Attr) bool {
	ctime, ok := s.at(dir.Ino)
	return ok && ctime != dir.Ctime
}

func (s *searched) forget(dir inode.Ino) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.ctimes, dir)
}

// sharesNames reports whether the kernel may cache the names of a directory. Like judge, it must come first.
func (f *fileSystem) sharesNames(ctx *transport.Request, dir inode.Ino) bool {
	root, mapped := client.Enforced(f.client).Map(0, 0)
	if !mapped || root.Uid == 0 || f.mapping.all != nil { // see entryTTL
		return true
	}
	var n inode.Attr
	err := client.Judge(ctx, f.client, auth.Actor{User: root}, func(j *permit.Judge) error {
		found := j.Inode(dir)
		n = found.Attr
		return j.May(found, inode.MayExec)
	})
	if ctime, ok := f.mapping.searched.at(dir); err == nil && (!ok || ctime != n.Ctime) {
		f.mapping.searched.add(&n)
	}
	return err == nil
}

// hideNames takes the names of a directory from the kernel if it has become private.
func (f *fileSystem) hideNames(ctx *transport.Request, dir inode.Ino) {
	if _, ok := f.mapping.searched.at(dir); ok && !f.sharesNames(ctx, dir) {
		f.notify.Entry(dir, client.CachedNames(f.client, dir)...)
		f.mapping.searched.forget(dir)
	}
}
