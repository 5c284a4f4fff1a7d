package auth

import (
	"slices"
	"sync"
	"sync/atomic"
)

// ClusterKey is one key of a Keyring. The holder of a credential has only its Pin.
type ClusterKey struct {
	Pin         PublicKey
	secret      []byte
	identity    PrivateKey
	certificate func() []byte
}

// NewClusterKey derives what belongs to a cluster key.
func NewClusterKey(secret []byte) *ClusterKey {
	k := &ClusterKey{secret: secret, identity: ServerKey(secret)}
	k.Pin = k.identity.Public()
	k.certificate = sync.OnceValue(func() []byte { return k.identity.Certify(k.Pin) })
	return k
}

// Secret is the cluster key itself; nil: only the pin is known. The caller must not change it.
func (k *ClusterKey) Secret() []byte { return k.secret }

// Identity returns the ServerKey that is derived from the cluster key.
func (k *ClusterKey) Identity() *PrivateKey { return &k.identity }

// Certificate returns the self-signed TLS certificate of Identity.
func (k *ClusterKey) Certificate() []byte { return k.certificate() }

// String keeps the secret out of logs.
func (k *ClusterKey) String() string { return "cluster key " + k.Pin.Fingerprint() }

// Keys is a Keyring at one moment. It is immutable, and so is what it refers to.
type Keys struct {
	Held   []*ClusterKey // all are accepted; the first is in use
	Files  KeyFiles
	Choice KeyChoice
	Chain  [][]byte // certificates of key changes, only at a master; see MaxChain

	outdated chan struct{}
}

// InUse is the key that signs and seals.
func (k *Keys) InUse() *ClusterKey { return k.Held[0] }

// Find returns the key that has a pin; nil: it is not accepted.
func (k *Keys) Find(pin PublicKey) *ClusterKey { return find(k.Held, pin) }

func find(list []*ClusterKey, pin PublicKey) *ClusterKey {
	if i := slices.IndexFunc(list, func(k *ClusterKey) bool { return k.Pin == pin }); i >= 0 {
		return list[i]
	}
	return nil
}

// Pins returns the public keys of Held.
func (k *Keys) Pins() []PublicKey {
	pins := make([]PublicKey, len(k.Held))
	for i, key := range k.Held {
		pins[i] = key.Pin
	}
	return pins
}

// Report describes the keys to a master.
func (k *Keys) Report() KeyReport { return KeyReport{Held: k.Pins(), Files: k.Files} }

// Outdated returns a channel that is closed when the Keyring has replaced these Keys.
func (k *Keys) Outdated() <-chan struct{} { return k.outdated }

// Keyring has the cluster keys of one process, for handshakes, tokens, gossip and failure notices alike. There is one
// key, and there are two while it is being changed. Its methods may be called from any goroutine.
//
// It accepts the keys that are in its files, and the one in use even if that is gone from there. The leader's
// KeyChoice says which is used, and which are retired. The last key is never given up: with that one a process is
// refused by the others, and says why.
type Keyring struct {
	now atomic.Pointer[Keys]

	mu      sync.Mutex
	filed   []*ClusterKey
	retired []PublicKey // once held, now retired: no later choice brings them back
}

// NewKeyring makes a Keyring of one cluster key.
func NewKeyring(secret []byte) *Keyring {
	key := NewClusterKey(secret)
	return LoadedKeyring(KeyFiles{Key: key.Pin}, key)
}

// KeyringOf returns ring or, if that is nil, a new Keyring with the cluster key secret.
func KeyringOf(ring *Keyring, secret []byte) *Keyring {
	if ring != nil {
		return ring
	}
	return NewKeyring(secret)
}

// NewPinKeyring makes the Keyring of a client without the cluster key. It follows the pin through changes of the key.
func NewPinKeyring(pin PublicKey) *Keyring {
	return LoadedKeyring(KeyFiles{Key: pin}, &ClusterKey{Pin: pin})
}

// LoadedKeyring makes a Keyring of the keys in files, of which there is at least one.
func LoadedKeyring(files KeyFiles, keys ...*ClusterKey) *Keyring {
	r := &Keyring{}
	r.now.Store(&Keys{Held: keys[:1], outdated: make(chan struct{})})
	r.Load(files, keys...)
	return r
}

// Now returns the current keys.
func (r *Keyring) Now() *Keys { return r.now.Load() }

// Load records the current contents of the key files.
func (r *Keyring) Load(files KeyFiles, keys ...*ClusterKey) {
	files.Name, files.Trouble = clip(files.Name), clip(files.Trouble)
	r.change(func(k *Keys) { k.Files, r.filed = files, keys })
}

func clip(text string) string { return text[:min(len(text), maxText)] }

// Follow applies a leader's choice of keys. If the choice is older than the last one, only its retired keys are
// applied.
func (r *Keyring) Follow(choice KeyChoice) {
	r.change(func(k *Keys) {
		for _, key := range k.Held {
			if slices.Contains(choice.Retired, key.Pin) {
				r.retire(key.Pin)
			}
		}
		if choice.compare(&k.Choice) >= 0 {
			k.Choice = choice
		}
	})
}

// Succeed replaces all held keys by pin, after a master has shown a chain of certificates that leads to pin.
func (r *Keyring) Succeed(pin PublicKey) {
	r.change(func(k *Keys) {
		if k.Find(pin) != nil || r.isRetired(pin, k) {
			return
		}
		for _, key := range k.Held {
			r.retire(key.Pin)
		}
		k.Held = []*ClusterKey{{Pin: pin}}
	})
}

// SetChain gives a master's Keyring the chain of its changelog.
func (r *Keyring) SetChain(chain [][]byte) { r.change(func(k *Keys) { k.Chain = chain }) }

func (r *Keyring) retire(pin PublicKey) {
	if !slices.Contains(r.retired, pin) {
		r.retired = append(r.retired, pin)
	}
}

func (r *Keyring) isRetired(pin PublicKey, k *Keys) bool {
	return slices.Contains(r.retired, pin) || slices.Contains(k.Choice.Retired, pin)
}

// change edits a copy of the Keys, and publishes that if it differs.
func (r *Keyring) change(edit func(*Keys)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.Now()
	k := *old
	edit(&k)
	k.Held = r.accepted(&k)
	if slices.Equal(k.Pins(), old.Pins()) && k.Files == old.Files && slices.EqualFunc(k.Chain, old.Chain, slices.Equal) &&
		k.Choice.Same(&old.Choice) && k.Choice.compare(&old.Choice) == 0 {
		return
	}
	k.outdated = make(chan struct{})
	r.now.Store(&k)
	close(old.outdated)
}

// accepted lists the keys that follow from the files, the choice and the key that was in use.
func (r *Keyring) accepted(k *Keys) (list []*ClusterKey) {
	last := k.InUse()
	known := append([]*ClusterKey{last}, r.filed...)
	if last.secret == nil && !k.Choice.Leaked {
		known = append(known, &ClusterKey{Pin: k.Choice.Use}, &ClusterKey{Pin: k.Choice.Next})
	}
	if use := find(known, k.Choice.Use); use != nil && !use.Pin.IsZero() && !r.isRetired(use.Pin, k) {
		known[0] = use
	}
	for _, key := range known {
		if !key.Pin.IsZero() && !r.isRetired(key.Pin, k) && find(list, key.Pin) == nil {
			list = append(list, key)
		}
	}
	if len(list) == 0 {
		return []*ClusterKey{last}
	}
	return list
}
