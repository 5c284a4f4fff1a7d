// Package credentials decides which mounts with a credential come in, and which have to go, and carries out what
// operators order about credentials and exports. The table itself is part of the state; what an admitted mount may
// ask for is the matter of the master's gate.
//
// The loop of the leading master owns a Manager for one term. All methods run on the loop's goroutine.
package credentials

import (
	"fmt"
	"math"
	"net/netip"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// MaxSessions bounds the sessions of one credential, and those of one address under the exports. Each costs memory,
// reserved inodes and a share of the free space.
const MaxSessions = 1024

// Host is the master's loop.
type Host interface {
	pipeline.Host

	// Mounts lists the sessions that have a credential and are not ending.
	Mounts() []Mount
	// End ends a session, and closes its connection.
	End(session uint64, why string)
	// Reconnect gives a session a rule, and closes its connection: the mount reads its file anew, takes the session
	// up again, and learns the rule.
	Reconnect(session uint64, rule *auth.Rule)
	// Drain calls done when no mount has a change on its way that the next rule of its credential would refuse. next
	// returns nil for a credential that keeps its rule. done gets the names of the mounts that were not ready in time.
	Drain(next func(credential string) *auth.Rule, done func(late []string))
	// WriteOut has a mount write what it has accepted, and refuse changes for as long as its connection lasts.
	WriteOut(session uint64)
	// UpcomingTime is TrustedTime with the steps of the clock that are about to be confirmed.
	UpcomingTime() int64
	// Changed says that the table of credentials has.
	Changed()
	// OldServer names a chunkserver that lacks a feature; "": none is connected.
	OldServer(f wire.Features) string
	// Limits returns those of a credential, and what it uses of them; nil: it has none.
	Limits(credential string) *wire.RateLimits
}

// Mount is a session with a credential, or a mount that asks for one.
type Mount struct {
	Session    uint64
	Credential string
	Name       string         // HOST:MOUNTPOINT, as the mount says
	Key        auth.PublicKey // of its latest connection; zero: it has had none with this master
	Addr       netip.Addr     // likewise
	Root       inode.Ino      // 0: it has none yet
	Rule       *auth.Rule     // under which it is served
	WritingOut bool           // Host.WriteOut holds for its present connection

	Absent time.Duration // how long it has been silent, once its session may make room for another
}

func (m *Mount) seen() bool { return m.Key != auth.PublicKey{} }

// Manager applies the credentials of a state.
type Manager struct {
	host     Host
	st       *state.State
	begun    time.Time
	due      int64            // when the sessions are to be looked at again
	opening  map[holder]int   // sessions on their way to the changelog, by holder
	ordered  map[string]bool  // credentials about which an order is being carried out
	halfway  map[string]int64 // the middle of the lifetimes that were set in this term
	refusals refusals

	loading bool // exports
	guesses guesses
	swept   int64            // when enrolled keys were last looked at, by elapsed
	unused  map[string]int64 // since when those had no session then
}

// New makes the Manager of one term. Its first Tick ends the sessions that an earlier leader has not come to end.
func New(host Host, st *state.State) *Manager {
	return &Manager{
		host: host, st: st, begun: host.Now(),
		opening: map[holder]int{}, ordered: map[string]bool{}, halfway: map[string]int64{},
	}
}

func (m *Manager) table() state.Credentials { return state.CredentialsOf(m.st) }
func (m *Manager) now() int64               { return m.host.TrustedTime() }

// elapsed is the monotonic time of this term.
func (m *Manager) elapsed() int64 { return int64(m.host.Now().Sub(m.begun)) }

// Admit finds the credential of a mount by its key, or refuses it with status.LockedOut.
func (m *Manager) Admit(who Mount) (*state.Credential, error) {
	k := m.table().WithKey(who.Key)
	if k != nil {
		switch why := m.objection(k, &who); {
		case why == "":
			return k, nil
		case k.Export != nil: // the mount asks to be enrolled again, and that is what counts as its refusal
			return nil, status.Errorf(status.LockedOut, "the mount's key %s", why)
		case why == elsewhere:
			m.note(k.Name, who.Addr, why, "the credential "+why)
			return nil, status.Errorf(status.LockedOut, "the credential %s %s, which the master sees as %s "+
				"('varve client change %[1]s --from' sets its networks)", k.Name, why, who.Addr)
		default:
			return nil, m.Refuse(k.Name, who.Addr, status.LockedOut, why)
		}
	}
	r, retired := m.table().RetiredKey(who.Key)
	why := "is unknown"
	switch {
	case r.Rotated:
		why = replaced
	case retired:
		why = revoked
	}
	return nil, m.Refuse(r.Name, who.Addr, status.LockedOut, why)
}

// What is said of a credential that keeps a mount out.
const (
	revoked   = "was revoked"
	replaced  = "has another key now"
	expired   = "has expired"
	elsewhere = "is not for this address"
)

// objection says what keeps a mount out that has come with credential k; "": nothing.
func (m *Manager) objection(k *state.Credential, who *Mount) string {
	switch {
	case k == nil:
		return revoked
	case k.LockedOut():
		return "is under no export any more"
	case k.Rule.Expired(m.now()):
		return expired
	case who.seen() && !k.Accepts(who.Key):
		return replaced
	case who.seen() && !k.Rule.Admits(who.Addr),
		who.seen() && k.Export != nil && !k.Export.From.Contains(exports.AddressOf(who.Addr)):
		return elsewhere
	case who.Root != 0 && !m.st.Within(who.Root, k.Rule.Root):
		return "does not cover the mount's directory any more"
	}
	return ""
}

// Open logs a session for a mount that Admit has let in, unless its credential has too many. An absent one makes room.
func (m *Manager) Open(k *state.Credential, addr netip.Addr, op *state.ConfinedOpen, done func(state.Result, error)) {
	holder := holderOf(k)
	if m.sessionsOf(holder) >= MaxSessions && m.endAbsent(holder, 0) == "" {
		why := fmt.Sprintf("has %d sessions already", MaxSessions)
		if k.Export == nil {
			done(state.Result{}, m.Refuse(k.Name, addr, status.Access, why))
		} else {
			a := &Applicant{Origin: k.Export.Origin}
			done(state.Result{}, m.refuseApplicant(a, status.Access, "this address "+why, "use a credential"))
		}
		return
	}
	m.opening[holder]++
	delete(m.unused, k.Name)
	m.due = min(m.due, m.writeOutAt(k)) // it may have counted as expired before the time was set back
	m.host.Log(op, func(res state.Result, err error) {
		if m.opening[holder]--; m.opening[holder] == 0 {
			delete(m.opening, holder)
		}
		done(res, err)
		if m.table().Named(k.Name) != k || m.writesOut(k) {
			m.enforce() // it has changed meanwhile, or is about to expire
		}
	})
}

// holder is whose sessions count together: those of a credential, or of the enrolled keys of an address.
type holder struct {
	name string
	addr exports.Address
}

func holderOf(k *state.Credential) holder {
	if k.Export != nil {
		return holder{addr: k.Export.Addr}
	}
	return holder{name: k.Name}
}

func (m *Manager) sessionsOf(h holder) int {
	n, table := m.opening[h], m.table()
	for _, who := range m.host.Mounts() {
		if k := table.Named(who.Credential); k != nil && holderOf(k) == h {
			n++
		}
	}
	return n
}

// endAbsent ends the session of a holder that has been absent longest, if for more than least. It returns the name of
// its credential, or "".
func (m *Manager) endAbsent(h holder, least time.Duration) string {
	longest, table := Mount{Absent: least}, m.table()
	for _, who := range m.host.Mounts() {
		if k := table.Named(who.Credential); k != nil && holderOf(k) == h && who.Absent > longest.Absent {
			longest = who
		}
	}
	if longest.Credential != "" {
		m.host.End(longest.Session, "silent, and a new mount needs its place")
	}
	return longest.Credential
}

func (m *Manager) mountsOf(name string) (list []Mount) {
	for _, who := range m.host.Mounts() {
		if who.Credential == name {
			list = append(list, who)
		}
	}
	return list
}

// Tick has mounts write out before their credentials expire, and then ends their sessions. The leader calls it ten
// times a second.
func (m *Manager) Tick() {
	if m.host.UpcomingTime() >= m.due {
		m.enforce()
	}
	if m.elapsed()-m.swept >= int64(sweepEvery) {
		m.sweep()
	}
}

// enforce ends the sessions that the table does not allow, and gives the others their rules.
func (m *Manager) enforce() {
	table, ended := m.table(), map[string]bool{}
	for _, who := range m.host.Mounts() {
		k := table.Named(who.Credential)
		switch why := m.objection(k, &who); {
		case why == expired && !ended[k.Name]:
			ended[k.Name] = true
			m.host.Record(wire.Event{Kind: wire.EventClientExpired, Subject: k.Name, Text: "its mounts are locked out"})
			fallthrough
		case why != "":
			m.host.End(who.Session, "its credential "+why)
		case who.Rule.Generation != k.Rule.Generation:
			m.host.Reconnect(who.Session, &k.Rule)
		case !who.WritingOut && m.writesOut(k):
			m.host.WriteOut(who.Session)
		case who.WritingOut && !m.writesOut(k): // the time was set back
			m.host.Reconnect(who.Session, &k.Rule)
		}
	}
	m.due = math.MaxInt64
	for _, k := range table.All() {
		if k.Rule.Expires > m.now() {
			m.due = min(m.due, m.writeOutAt(k))
		}
	}
	if m.due <= m.host.UpcomingTime() {
		m.due = 0 // at every tick: a mount that connects again must be told again
	}
}

func stamp(instant int64) string { return time.Unix(0, instant).UTC().Format(time.DateTime) + " UTC" }
