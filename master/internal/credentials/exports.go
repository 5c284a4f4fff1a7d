package credentials

import (
	"fmt"
	"hash/maphash"
	"path"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Applicant is a mount that wants its key enrolled.
type Applicant struct {
	Key    auth.PublicKey
	Origin state.Origin // whose password it has proven
	Path   string
	Root   inode.Ino // that Path has led to before; 0: it has had no session
}

// Consider refuses an applicant that no line admits, before it can learn whether its path exists. It returns that path.
func (m *Manager) Consider(a *Applicant) (string, error) {
	dir := path.Join("/", a.Path)
	if a.Origin.Meta {
		dir = "/"
	}
	r, table := a.Origin.Request(dir), m.table().Exports()
	if r.Password.Set() && m.guesses.spent(r.Addr, m.elapsed()) {
		return "", m.refuseApplicant(a, status.Busy, "too many wrong passwords came from this address", "try later")
	}
	choice := table.Choose(r)
	if choice.Guessed {
		m.guesses.count(r.Addr, m.elapsed())
	}
	if choice.Line != nil {
		return dir, nil
	}
	cause, remedy := table.Refusal(r)
	return "", m.refuseApplicant(a, status.Access, cause, remedy)
}

func (m *Manager) refuseApplicant(a *Applicant, code status.Code, cause, remedy string) error {
	m.note(wire.ByExports, a.Origin.Addr.Addr(), cause, cause)
	return status.Errorf(code, "%s (%s)", cause, remedy)
}

// Enrol logs the key of an applicant that Consider has let pass, for a directory.
func (m *Manager) Enrol(a *Applicant, root inode.Ino, done func(error)) {
	if a.Root != 0 && a.Root != root {
		done(m.refuseApplicant(a, status.Access, "the path of the mount leads to another directory now", "mount again"))
		return
	}
	who := &Mount{Key: a.Key, Addr: a.Origin.Addr.Addr()}
	known := m.table().WithKey(a.Key)
	if known != nil && known.Export != nil && m.objection(known, who) == "" {
		done(nil)
		return
	}
	m.host.Log(&state.Enrol{Key: a.Key, Root: root, Origin: a.Origin}, func(res state.Result, err error) {
		switch err = pipeline.Err(&res, err); status.CodeOf(err) {
		case status.OK:
			m.host.Changed()
			if known != nil {
				m.moved(m.table().Named(known.Name))
			}
		case status.LockedOut:
			err = m.refuseApplicant(a, status.Access, "no export admits the mount any more", "they have just changed")
		case status.NoSpace:
			if name := m.endAbsent(holder{addr: a.Origin.Addr}, keepUnused); name != "" {
				m.host.Log(&state.ForgetEnrolled{Names: []string{name}}, func(state.Result, error) { m.Enrol(a, root, done) })
				return
			}
			err = m.refuseApplicant(a, status.Access, "there are too many mounts without a key", fmt.Sprintf(
				"%d from one address and %d in all, with those of the last %v; use a credential",
				state.MaxEnrolledPerHost, state.MaxEnrolled, keepUnused))
		}
		done(err)
	})
}

// moved has the session of a key that was enrolled again taken up from its new address. enforce would end it for the
// old one, with all that it has not written.
func (m *Manager) moved(k *state.Credential) {
	for _, who := range m.mountsOf(k.Name) {
		m.host.Reconnect(who.Session, &k.Rule)
	}
}

// A wrong password uses up one of guessBurst tries, which come back one in guessEvery.
const (
	guessBurst = 10
	guessEvery = int64(time.Second)
)

// guesses limits wrong passwords. Addresses share the counters, so that many of them get no more than 256 tries a
// second together. Each has the time at which all its tries are back.
type guesses [256]int64

var guessSeed = maphash.MakeSeed()

func (g *guesses) of(addr exports.Address) *int64 {
	if !addr.Addr().Is4() {
		clear(addr[8:]) // a host chooses this half itself
	}
	return &g[maphash.Bytes(guessSeed, addr[:])%uint64(len(g))]
}

func (g *guesses) spent(addr exports.Address, now int64) bool {
	return *g.of(addr)-now > (guessBurst-1)*guessEvery
}

func (g *guesses) count(addr exports.Address, now int64) {
	*g.of(addr) = max(*g.of(addr), now) + guessEvery
}

// An enrolled key is forgotten when it has had no session for keepUnused. That is longer than its tokens live: until
// then a load must be able to void them.
const (
	keepUnused = 15 * time.Minute
	sweepEvery = time.Minute
)

// sweep forgets the enrolled keys that are no longer used.
func (m *Manager) sweep() {
	m.swept = m.elapsed()
	unused := map[string]int64{}
	for _, k := range m.table().All() {
		if k.Export != nil {
			unused[k.Name] = m.swept
		}
	}
	for _, who := range m.host.Mounts() {
		delete(unused, who.Credential)
	}
	op := &state.ForgetEnrolled{}
	for _, k := range m.table().All() {
		since, was := m.unused[k.Name]
		if _, is := unused[k.Name]; is && was {
			if unused[k.Name] = since; m.swept-since >= int64(keepUnused) {
				op.Names = append(op.Names, k.Name)
			}
		}
	}
	if m.unused = unused; len(op.Names) > 0 {
		m.host.Log(op, func(state.Result, error) { m.host.Changed() })
	}
}

// Load replaces the exports, when the mounts that get another rule by it are ready for that.
func (m *Manager) Load(table exports.Table, by string, done func(*wire.LoadExportsReply, error)) {
	if addr := m.host.OldServer(wire.Credentials); addr != "" && len(table) > 0 {
		done(nil, oldServer(addr))
		return
	}
	if m.loading {
		done(nil, status.Errorf(status.Busy, "another command is loading exports"))
		return
	}
	m.loading = true
	m.host.Drain(m.rulesUnder(table), func(late []string) {
		before := m.table()
		m.trackTenants()
		m.host.Log(&state.LoadExports{Table: table}, func(res state.Result, err error) {
			m.loading = false
			if err = pipeline.Err(&res, err); err != nil {
				done(nil, err)
				return
			}
			reply := m.loaded(before)
			if len(late) > 0 {
				reply.Warnings = append(reply.Warnings, mayHaveLost(late))
			}
			m.host.Record(wire.Event{
				Kind: wire.EventClientExports, Subject: wire.ByExports, By: by, Text: fmt.Sprintf(
					"lines: %d; mounts with other rights: %d, locked out: %d",
					reply.Lines, reply.Changed, reply.LockedOut),
			})
			m.host.Changed()
			m.enforce()
			done(reply, nil)
		})
	})
}

// rulesUnder gives the rule that a credential gets from a table; nil: it keeps its own.
func (m *Manager) rulesUnder(table exports.Table) func(name string) *auth.Rule {
	known := map[string]*auth.Rule{}
	return func(name string) *auth.Rule {
		rule, asked := known[name]
		if k := m.table().Named(name); !asked && k != nil && k.Export != nil {
			if next := k.Under(m.st, table); next.Rule.Generation != k.Rule.Generation {
				rule = &next.Rule
			}
			known[name] = rule
		}
		return rule
	}
}

// loaded describes what a load has done.
func (m *Manager) loaded(before state.Credentials) *wire.LoadExportsReply {
	now := m.table()
	reply := &wire.LoadExportsReply{Lines: len(now.Exports()), Warnings: []string{}}
	for _, who := range m.host.Mounts() {
		switch was, is := before.Named(who.Credential), now.Named(who.Credential); {
		case is == nil || is.Export == nil:
		case is.LockedOut():
			reply.LockedOut++
		case was != nil && was.Rule.Generation != is.Rule.Generation:
			reply.Changed++
		}
	}
	return reply
}

// Exports lists the exports.
func (m *Manager) Exports() *wire.ExportList {
	table, mounts := m.table(), map[uint32]int{}
	for _, who := range m.host.Mounts() {
		if k := table.Named(who.Credential); k != nil && k.Export != nil {
			mounts[k.Export.Line]++
		}
	}
	list := &wire.ExportList{Cluster: m.st.Cluster(), Exports: []wire.ExportInfo{}}
	for _, line := range table.Exports() {
		list.Exports = append(list.Exports, wire.ExportInfo{Line: line, Mounts: mounts[line.Number]})
	}
	return list
}

// Check says under which line a mount would come in, if its directory exists.
func (m *Manager) Check(r exports.Request) *wire.ExportChoice {
	table := m.table().Exports()
	choice := &wire.ExportChoice{Export: table.Choose(r).Line, Steps: table.Explain(r)}
	if choice.Export == nil {
		choice.Refusal, _ = table.Refusal(r)
	}
	return choice
}
