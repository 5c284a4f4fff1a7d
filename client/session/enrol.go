package session

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// enrolTime bounds one attempt. The master may have to wait for a mount that has changed a directory on the path.
const enrolTime = 2 * connectTime

// Applicant is a mount that comes in under the exports, with a key that it has made up.
type Applicant struct {
	Request  wire.Enrol        // without the password
	Password *exports.Password // nil: it has none
}

// Enrol has the leader enrol the key cfg.Credential, and believes the first master that does so. The file that it
// returns has that master's pin, and its address first. Masters, and those that they name, are tried until ctx is
// over, or one refuses for good.
func (a *Applicant) Enrol(ctx context.Context, masters []string, cfg link.Config) (*auth.File, error) {
	cfg.TrustFirst, masters = true, slices.Clone(masters)
	for wait := backoffMin; ; wait = min(2*wait, backoffMax) {
		var errs []error
		for i := 0; i < len(masters); i++ {
			f, named, err := a.EnrolAt(ctx, masters[i], cfg)
			if err == nil {
				masters[0], masters[i] = masters[i], masters[0]
				f.Masters = masters
			}
			if err == nil || hopeless(err) {
				return f, err
			}
			errs = append(errs, err)
			masters = withMasters(masters, named)
		}
		err := errors.Join(errs...)
		if ctx.Err() == nil {
			cfg.Log.Info("no master answers yet", "err", err)
		}
		if !sleep(ctx, wait) {
			return nil, err
		}
	}
}

// EnrolAt asks one master, once. One that does not lead may name others.
func (a *Applicant) EnrolAt(ctx context.Context, addr string, cfg link.Config) (*auth.File, []string, error) {
	ctx, cancel := context.WithTimeout(ctx, enrolTime)
	defer cancel()
	conn, err := link.Dial(ctx, "tcp", addr, cfg, nil)
	if err != nil {
		return nil, nil, err
	}
	defer conn.Close()
	f := &auth.File{Cluster: conn.PeerName(), Pin: conn.PeerKey(), Key: *cfg.Credential}
	if f.Cluster == "" {
		return nil, nil, status.Errorf(status.Again, "the master at %s has not joined its cluster yet", addr)
	}
	m := a.Request
	if a.Password != nil {
		m.Password, m.Proof = exports.Prove(keyOf(*a.Password, f.Cluster), conn.Binding())
	}
	var who wire.WhoReply
	if err := conn.Call(ctx, &m, nil, &who); err != nil {
		return nil, nil, err
	}
	if !who.Leads {
		return nil, who.Masters, status.Errorf(status.Again, "the master at %s does not lead", addr)
	}
	return f, nil, nil
}

// derivedKey is the key of a password in a cluster.
type derivedKey struct {
	password exports.Password
	cluster  string
	key      auth.PrivateKey
}

// lastDerived serves the next attempt: on a very busy host, deriving a key can take all of enrolTime.
var lastDerived atomic.Pointer[derivedKey]

func keyOf(password exports.Password, cluster string) auth.PrivateKey {
	d := lastDerived.Load()
	if d == nil || d.password != password || d.cluster != cluster {
		d = &derivedKey{password, cluster, password.Key(cluster)}
		lastDerived.Store(d)
	}
	return d.key
}

// readmit is what Credential.Readmit makes of a master's word that the credential is refused.
func (s *Session) readmit(conn *link.Conn, why error) error {
	cfg, _ := s.cfg.linkConfig()
	cfg.Peer = s.Cluster()
	return s.cfg.Credential.Readmit(s.ctx, conn.Value().(*handler).addr, cfg, why)
}

// Final makes the error of a master that has refused to enrol a key again one that locks the mount out.
func Final(err error) error {
	if hopeless(err) && status.CodeOf(err) != status.BadKey {
		return status.Errorf(status.LockedOut, "%s", status.DetailOf(err))
	}
	return err
}
