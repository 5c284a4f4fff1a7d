package data

import (
	"fmt"
	"io"
	"slices"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// access is the part of a world in which mounts have credentials. The first mount has the cluster key, and moves
// directories and files in and out of their roots; an operator changes and revokes the credentials.
type access struct {
	*operator
	inside, beside, outside inode.Ino   // the directories of mountPath, besidePath and /out
	dirs                    []inode.Ino // that are moved; they have the files
	files                   []inode.Ino

	keys    map[auth.PublicKey]*auth.PrivateKey // of all credentials that were asked for
	names   int                                 // that were made up
	entries []*entry                            // that mounts with credentials have made
	stirred seed.Cond                           // something is about to be taken from them
	hurry   seed.Nanos                          // until then their programs do not rest
}

// Mounts with a credential mount mountPath. Their rules begin at topPath.
const (
	topPath    = "/top"
	mountPath  = "/top/inside"
	besidePath = "/top/beside"
)

// RunWithCredentials is Run for a cluster whose mounts have credentials.
func RunWithCredentials(n uint64, trace io.Writer) (Stats, error) {
	return play(n, trace, func(w *world) {
		w.draw(1)
		w.drawAccess()
		w.start()
		w.access.start(w)
	})
}

func (w *world) drawAccess() {
	p := &w.plan
	p.mounts, p.files, p.copy, p.far = 2+w.Rng.IntN(2), 2+w.Rng.IntN(3), 1<<30, false
	p.length, p.pause = w.Between(3000*seed.Ms, 5000*seed.Ms), p.pause*seed.Nanos(1+w.Rng.IntN(8))
	p.credentials, p.log = 1+w.Rng.IntN(2), pick(w, []seed.Nanos{0, 3 * seed.Ms, 15 * seed.Ms})
	w.access = &access{keys: map[auth.PublicKey]*auth.PrivateKey{}}
}

func (a *access) start(w *world) {
	a.operator = &operator{process: w.newHost("operator").newProcess(wire.RoleAdmin)}
	a.Go(a.run)
}

// credentialOf names the credential of a mount but the first.
func (w *world) credentialOf(mount int) string { return fmt.Sprint("c", mount%w.plan.credentials) }

// credential is the one of a name by the changelog, or nil.
func (w *world) credential(name string) *state.Credential {
	return state.CredentialsOf(w.truth.st).Named(name)
}

// makeTree makes the directories and files of a run with credentials.
func (a *access) makeTree(m *mount) {
	w := m.w
	create := func(parent inode.Ino, name string, what inode.Kind, mode uint32) inode.Ino {
		var reply wire.EntryReply
		if err := m.do(&wire.Make{Parent: parent, Name: name, What: what, Mode: mode}, &reply, nil); err != nil {
			w.Failf("make %s: %v", name, err)
		}
		return reply.Attr.Ino
	}
	top := create(inode.Root, "top", inode.Dir, 0o777)
	a.inside, a.beside = create(top, "inside", inode.Dir, 0o777), create(top, "beside", inode.Dir, 0o777)
	a.outside = create(inode.Root, "out", inode.Dir, 0o777)
	for _, mode := range []uint32{0o777, 0o777, 0o755} { // a mapped user may not write to all
		a.dirs = append(a.dirs, create(a.inside, a.name(), inode.Dir, mode))
	}
	var files []inode.Ino
	for range w.plan.files {
		files = append(files, create(pick(w, a.dirs), a.name(), inode.File, pick(w, []uint32{0o666, 0o666, 0o644})))
	}
	a.files = files
}

// name makes up one that nothing has had.
func (a *access) name() string {
	a.names++
	return fmt.Sprint("n", a.names)
}

// run is the operator.
func (a *access) run() {
	w := a.w
	for len(a.files) == 0 {
		w.Sleep(10 * seed.Ms)
	}
	a.restore()
	w.files = a.files
	for !w.Calm {
		w.Sleep(w.Between(0, 500*seed.Ms))
		name := w.credentialOf(1 + w.Rng.IntN(2))
		switch k := w.credential(name); {
		case k == nil:
			a.add(name)
		case w.One(12):
			a.stir()
			_, err := order[wire.CredentialReply](a.operator, wire.AskRevokeCredential, &wire.CredentialArgs{Name: name})
			if a.expect(err, status.Invalid) {
				w.stats.Revoked++
			}
		case k.Rule.ReadOnly || k.Rule.Root == a.beside || w.One(3):
			a.change(widest(name))
		default:
			a.stir()
			if a.change(a.narrowed(name)) {
				w.stats.Narrowed++
			}
		}
	}
	a.restore()
	a.done = true
}

func widest(name string) *wire.CredentialArgs {
	return &wire.CredentialArgs{Name: name, Path: new(topPath), ReadOnly: new(false), Mapping: &wire.Mapping{}}
}

// narrowed draws a change that takes something away.
func (a *access) narrowed(name string) *wire.CredentialArgs {
	w, args := a.w, &wire.CredentialArgs{Name: name}
	switch w.Rng.IntN(7) {
	case 0, 1:
		args.ReadOnly = new(true)
	case 2, 3:
		args.Path = new(mountPath)
	case 4:
		args.Path = new(besidePath) // which locks the mounts out
	default:
		who := pick(w, []string{wire.MapAll, wire.MapRoot})
		args.Mapping = &wire.Mapping{Who: who, Uid: 500 + w.Rng.Uint32N(2), Gid: 50}
	}
	return args
}

func (a *access) add(name string) {
	var from [32]byte
	copy(from[:], a.w.bytes(len(from)))
	key, args := auth.KeyFromSeed(from), widest(name)
	a.keys[key.Public()], args.Key = &key, key.Public().String()
	_, err := order[wire.CredentialReply](a.operator, wire.AskAddCredential, args)
	a.expect(err, status.Exists, status.Again, status.Invalid, status.Unsupported)
}

func (a *access) change(args *wire.CredentialArgs) (done bool) {
	_, err := order[wire.CredentialReply](a.operator, wire.AskChangeCredential, args)
	return a.expect(err, status.Busy, status.Invalid, status.NotKnown)
}

// restore gives each credential the widest rule.
func (a *access) restore() {
	for n := range a.w.plan.credentials {
		for name := a.w.credentialOf(n); !a.change(widest(name)); a.w.Sleep(20 * seed.Ms) {
			a.add(name)
		}
	}
}

// stir is called before something is taken from mounts. Their programs hurry, and often something else happens at once.
func (a *access) stir() {
	w := a.w
	span := 5*seed.Ms + 4*w.plan.log
	a.hurry = w.Now + 2*span
	a.stirred.Broadcast()
	if !w.One(3) {
		w.After(w.Between(0, 2*span), func() {
			if !w.Calm {
				pick(w, []func(){a.hangUp, a.hangUp, a.hangUp, a.hangUp, a.remount, a.remount, a.failOver})()
			}
		})
	}
	w.Sleep(w.Between(0, span))
}

func (a *access) anyGuest() *mount { return pick(a.w, a.w.mounts[1:]) }

// hangUp has a mount take its session up on a new connection.
func (a *access) hangUp() {
	if m := a.anyGuest(); !m.Dead() && m.ses.Conn() != nil {
		a.w.Notef("%s loses its connection", m.host)
		m.ses.Conn().Close()
	}
}

// remount has a host open a new session.
func (a *access) remount() {
	if m := a.anyGuest(); !m.Dead() {
		a.w.Notef("%s is killed, and started at once", m.host)
		m.kill()
		a.w.mounts[m.n] = a.w.newMount(m.host, m.n)
	}
}

func (a *access) failOver() {
	w := a.w
	if i := slices.IndexFunc(w.masters, func(h *masterHost) bool { return h.run != nil && h.run.m.Ready() }); i >= 0 {
		w.stats.Failovers++
		w.Notef("%s, which leads, is killed", w.masters[i])
		w.masters[i].end()
		w.After(w.Between(0, 50*seed.Ms), w.masters[i].start)
	}
}

// mover is a program that moves the directories and files of all, and gives the files more names and fewer.
func (m *mount) mover() {
	w, a := m.w, m.w.access
	for m.busy++; !w.Calm; {
		w.Sleep(w.Between(0, 300*seed.Ms))
		if len(w.files) == 0 {
			continue
		}
		if m.guest == nil {
			a.stir()
		}
		ino := pick(w, slices.Concat(a.dirs, a.dirs, a.files))
		to := pick(w, append([]inode.Ino{a.inside, a.inside, a.inside, a.beside, a.outside, a.outside}, a.dirs...))
		req := m.moveOf(ino, to)
		if req == nil || !m.admit(req) {
			continue
		}
		leaves := w.truth.st.Within(ino, a.inside) && !w.truth.st.Within(to, a.inside)
		w.Notef("%s: %T %+v", m.host, req, req)
		err := m.do(req, meta.Kinds[req.Kind()].Reply(), nil)
		if m.endChange(); err == nil && leaves {
			w.stats.MovedOut++
		}
	}
	m.busy--
}

// moveOf draws a request that gives an inode a name in another directory, or takes one of two; nil: there is none.
func (m *mount) moveOf(ino, to inode.Ino) wire.Message {
	w := m.w
	var names []meta.Name
	w.truth.st.Names(ino, func(dir inode.Ino, name string) { names = append(names, meta.Name{Dir: dir, Name: name}) })
	from := pick(w, names)
	// The first name of a file is only ever moved, so that the file outlives removals by several mounts.
	switch linked := from.Name[0] == 'l'; {
	case from.Dir == to:
		return nil
	case linked && w.One(2):
		return &wire.Remove{Parent: from.Dir, Name: from.Name, Ino: ino, Open: true}
	case len(names) == 1 && w.truth.attr(ino).Kind == inode.File && w.One(2):
		return &wire.Link{Ino: ino, Parent: to, Name: "l" + w.access.name()}
	}
	return &wire.Rename{Parent: from.Dir, Name: from.Name, NewParent: to, NewName: from.Name}
}
