package link

import (
	"slices"
	"sync/atomic"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// keying is what a connection knows of cluster keys.
type keying struct {
	calling bool           // this side has dialled
	first   auth.PublicKey // the pin of the handshake
	binding []byte         // exported from TLS; nil: the handshake had none

	told   *auth.Keys                       // to the peer; owned by start and then tick
	proved atomic.Pointer[[]auth.PublicKey] // by the peer's last KeyNews
	report atomic.Pointer[auth.KeyReport]
}

// PeerKeys is what the calling side has last told a master or voter about its keys; until then the key of the
// handshake, and no Files. The caller must not change it.
func (c *Conn) PeerKeys() auth.KeyReport {
	if r := c.keying.report.Load(); r != nil {
		return *r
	}
	return auth.KeyReport{Held: []auth.PublicKey{c.keying.first}}
}

// decides reports whether processes of a role pass on the leader's auth.KeyChoice.
func decides(r wire.Role) bool { return r == wire.RoleMaster || r == wire.RoleVoter }

// proofText is what one side signs in a wire.KeyProof.
func (k *keying) proofText(byCalling bool) []byte {
	side := byte(0)
	if byCalling {
		side = 1
	}
	return slices.Concat([]byte("varve key proof"), []byte{side}, k.binding)
}

// tellKeys sends a KeyNews if the keys have changed since the last one. As long as there is only the key of the
// handshake, and no choice to pass on, there is no first one.
func (c *Conn) tellKeys() {
	k, keys := &c.keying, c.cfg.Keys.Now()
	if k.told == keys || k.binding == nil {
		return
	}
	var m wire.KeyNews
	for _, key := range keys.Held {
		if key.Secret() != nil && key.Pin != k.first {
			m.Proofs = append(m.Proofs, wire.KeyProof{Pin: key.Pin, Signature: key.Identity().Sign(k.proofText(k.calling))})
		}
	}
	news := len(m.Proofs) > 0
	switch {
	case k.calling && decides(c.role):
		m.Report = keys.Report()
		news = news || keys.Files != auth.KeyFiles{Name: keys.Files.Name, Key: k.first} || !keys.Choice.Use.IsZero()
	case !k.calling && decides(c.cfg.Role):
		m.Choice = keys.Choice
		m.Choice.Retired = slices.Clone(m.Choice.Retired) // Fields may write to what it encodes
		news = news || !keys.Choice.Use.IsZero()
	}
	if news || k.told != nil {
		c.Notify(&m)
	}
	k.told = keys
}

// hearKeys takes a KeyNews, on the read goroutine.
func (c *Conn) hearKeys(r *Request) error {
	var m wire.KeyNews
	err := r.Decode(&m)
	r.Free()
	k := &c.keying
	if err != nil || k.binding == nil {
		return err
	}
	if c.credential == nil {
		var proved []auth.PublicKey
		for _, p := range m.Proofs {
			if !p.Pin.Signed(k.proofText(!k.calling), p.Signature[:]) {
				return status.Errorf(status.BadMessage, "the proof of the cluster key %s is wrong", p.Pin.Fingerprint())
			}
			proved = append(proved, p.Pin)
		}
		k.proved.Store(&proved)
	}
	if err := c.checkKeys(); err != nil {
		return err
	}
	switch {
	case k.calling && decides(c.role):
		c.cfg.Keys.Follow(m.Choice)
	case !k.calling && len(m.Report.Held) > 0:
		k.report.Store(&m.Report)
	}
	return nil
}

// checkKeys fails if the peer has proved no key that is still accepted. A credential is for the handler to judge,
// but a master hangs up on one that trusts only a key which has leaked: no chunkserver serves that any more.
func (c *Conn) checkKeys() error {
	k, keys := &c.keying, c.cfg.Keys.Now()
	accepted := func(pin auth.PublicKey) bool { return keys.Find(pin) != nil }
	if accepted(k.first) {
		return nil
	}
	if c.credential != nil &&
		(!keys.Choice.Leaked || !decides(c.cfg.Role) || slices.ContainsFunc(c.PeerKeys().Held, accepted)) {
		return nil
	}
	if proved := k.proved.Load(); proved != nil && slices.ContainsFunc(*proved, accepted) {
		return nil
	}
	// Writes may still be on their way. After a timeout their writer has the version raised, which keeps them out.
	return status.Errorf(status.Timeout, "%s has proved only the cluster key %s, which is no longer accepted",
		c.addr, k.first.Fingerprint())
}
