package wire

import (
	"iter"
	"strconv"

	"github.com/varvefs/varve/internal/security/auth"
)

// LeastByteRate is the lowest limit for reads or writes. One request takes ten seconds under it.
const LeastByteRate = 100_000

// SetsLimits reports whether the arguments name a limit.
func (a *CredentialArgs) SetsLimits() bool {
	return a.ReadLimit != nil || a.WriteLimit != nil || a.OpsLimit != nil
}

// RateLimits are those that a credential has.
type RateLimits struct {
	Read  *RateLimit `json:"read,omitempty"`
	Write *RateLimit `json:"write,omitempty"`
	Ops   *RateLimit `json:"ops,omitempty"`

	// Unenforced is the address of a chunkserver whose version knows no limits, if there is one that should.
	Unenforced string `json:"unenforced_at,omitempty"`
}

// RateLimit is a limit in bytes or operations a second, and what all mounts of its credential use now.
type RateLimit struct {
	Limit     uint64 `json:"limit"`
	Rate      uint64 `json:"rate"`
	Throttled bool   `json:"throttled"` // requests have had to wait in the last seconds
}

// Limited is a credential with limits.
type Limited struct {
	Credential string `json:"credential"`
	RateLimits
}

// LimitsOf describes rates of which nothing is used.
func LimitsOf(r auth.Rates) *RateLimits {
	of := func(limit uint64) *RateLimit {
		if limit == 0 {
			return nil
		}
		return &RateLimit{Limit: limit}
	}
	return &RateLimits{Read: of(r.Read), Write: of(r.Write), Ops: of(r.Ops)}
}

// All yields the limits with their names: read, write and ops. l may be nil.
func (l *RateLimits) All() iter.Seq2[string, *RateLimit] {
	return func(yield func(string, *RateLimit) bool) {
		_ = l != nil && (l.Read == nil || yield("read", l.Read)) && (l.Write == nil || yield("write", l.Write)) &&
			(l.Ops == nil || yield("ops", l.Ops))
	}
}

// Words are the limits as they can be given to 'varve client'. l may be nil.
func (l *RateLimits) Words() (words []string) {
	for name, limit := range l.All() {
		words = append(words, name+"-limit "+LimitText(name, limit.Limit))
	}
	return words
}

// LimitText writes a limit with a name of All exactly, in the largest unit that can.
func LimitText(name string, limit uint64) string {
	if name == "ops" {
		return strconv.FormatUint(limit, 10) + "/s"
	}
	unit, size := "B", uint64(1)
	for i, prefix := range []string{"K", "M", "G", "T"} {
		decimal := [...]uint64{1e3, 1e6, 1e9, 1e12}[i]
		if limit%decimal == 0 {
			unit, size = prefix+"B", decimal
		} else if binary := uint64(1) << (10 * (i + 1)); limit%binary == 0 {
			unit, size = prefix+"iB", binary
		}
	}
	return strconv.FormatUint(limit/size, 10) + unit + "/s"
}
