package session

import (
	"context"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
)

// Credential is that of a mount without the cluster key.
type Credential interface {
	// Reload returns what its file says now. It runs before each connection is made, and while one stands by.
	Reload() *auth.File
	// Accepted says with which key the session is open. It runs on the read goroutine, before Config.Rule.
	Accepted(f *auth.File)
	// Readmit runs when the master at addr has refused it, with what a connection to that master needs. It returns why,
	// or another error of status.LockedOut, if that is for good.
	Readmit(ctx context.Context, addr string, cfg link.Config, why error) error
	// LockedOut says that the masters refuse it for good. It runs once, when the lease has ended and before waiting
	// calls fail with why. It must not wait.
	LockedOut(why error)
}

// linkConfig is that of a new connection to a master, and the credential file from which it is made, if any.
func (cfg *Config) linkConfig() (link.Config, *auth.File) {
	l := cfg.Link
	if cfg.Credential == nil {
		return l, nil
	}
	f := cfg.Credential.Reload()
	l.Credential, l.Pin = &f.Key, f.Pin
	return l, f
}

// errOldKey ends a connection that is made again with the key that the file has now.
var errOldKey = status.Errorf(status.Closed, "the credential's file has a new key")

// outdated says whether a connection was made with another key than the file has now.
func (s *Session) outdated(conn *link.Conn) bool {
	f := conn.Value().(*handler).file
	return f != nil && f.Key != s.cfg.Credential.Reload().Key
}

// lockedOut ends the session's work if err, the answer on conn, says that its credential is refused for good.
func (s *Session) lockedOut(conn *link.Conn, err error) bool {
	if status.CodeOf(err) != status.LockedOut || s.cfg.Credential == nil || s.outdated(conn) {
		return false
	}
	if err = s.readmit(conn, err); status.CodeOf(err) != status.LockedOut {
		return false
	}
	s.LockOut(err)
	return true
}

// LockOut ends the work of a session whose credential is refused for good, as err says.
func (s *Session) LockOut(err error) {
	s.lockOut.Do(func() {
		s.cancel(err)
		if conn := s.latest.Load(); conn != nil {
			part(conn) // so that no late reply renews the lease
		}
		s.core.Lease.Store(0)
		s.cfg.Credential.LockedOut(err)
		s.shut()
	})
}
