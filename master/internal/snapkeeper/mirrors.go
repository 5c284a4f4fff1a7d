package snapkeeper

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/barrier"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	maxMirrors   = 256
	maxReported  = 1024    // bytes of a text from a receiver
	lostInStatus = 3       // paths
	maxLostBytes = 1 << 19 // of all paths in an answer

	// A mirror is late after so many of its intervals, but not before overdueAfter.
	lateIntervals = 3
	lateIfStuck   = time.Hour // after its round was due
)

// MirrorHost is what Mirrors need of the master's loop beside Host.
type MirrorHost interface {
	// Connected reports whether a session is, or may be about to return to this new leader.
	Connected(session uint64) bool
	// RevokeBelow revokes all capabilities in a living tree, and then calls done.
	RevokeBelow(dir inode.Ino, done func())
	// Reserve is quota.Manager.ReserveInDir.
	Reserve(c pipeline.Pending, dir inode.Ino, use inode.Usage) error
	// CheckQuota is quota.Manager.CheckMirror.
	CheckQuota(dir inode.Ino) error
}

// Mirrors is the part of a Keeper that answers the questions about mirrors. Only sessions with the cluster key may ask.
type Mirrors struct {
	k       *Keeper
	host    MirrorHost
	mirrors state.Mirrors
}

// Mirrors returns that part.
func (k *Keeper) Mirrors(host MirrorHost) *Mirrors { return &Mirrors{k, host, state.MirrorsOf(k.st)} }

// ErrFenced is for a receiver that must not go on.
var ErrFenced = status.Errorf(status.Perm, "this receiver has lost the mirror: it was promoted or taken over, or the "+
	"session has ended; see 'varve mirror status'")

var errNoMirror = status.Errorf(status.NotFound, "the directory is no mirror; 'varve mirror status' lists those")

func clip(text string) string { return text[:min(len(text), maxReported)] }

// Status describes all mirrors.
func (m *Mirrors) Status() (list []wire.Mirror) {
	for _, info := range m.mirrors.All() {
		x := m.describe(&info, lostInStatus)
		for i := range x.Lost {
			x.Lost[i] = clip(x.Lost[i])
		}
		list = append(list, x)
	}
	slices.SortFunc(list, func(a, b wire.Mirror) int { return cmp.Compare(a.Path, b.Path) })
	return list
}

func (m *Mirrors) describe(info *state.MirrorInfo, mostLost int) wire.Mirror {
	k := m.k
	age := k.host.Now().Sub(time.Unix(0, info.AsOf))
	x := wire.Mirror{
		MirrorSettings: wire.MirrorSettings(info.Settings), Ino: info.Root, Path: k.st.PathOf(info.Root), Since: info.Since,
		Newest: m.snapInfo(info.Newest), Age: int64(max(0, age) / time.Second), Lost: m.lostPaths(info.Newest, mostLost),
	}
	x.Credential = ""
	if r := info.Receipt; r.Open() && r.To == 0 {
		x.Receipt = &wire.Receipt{Header: r.Header, Since: r.Since}
	}
	if info.Verified.Time != 0 {
		x.Verified = new(wire.Verification(info.Verified))
	}
	progress := k.root(info.Root).progress
	if strings.HasSuffix(x.Source, ":"+progress.Moved) { // the operator has accepted it
		progress.Moved = ""
	}
	if x.Worker = m.worker(info.Root); x.Worker == "" {
		progress = wire.MirrorProgress{Failure: progress.Failure, Moved: progress.Moved}
	}
	if progress != (wire.MirrorProgress{}) {
		x.Progress = &progress
	}
	x.Late = isLate(&x, age.Abs()) // after the clock was set back the age is unknown
	return x
}

// isLate gives a transfer time, but not a mirror that fails or has no worker. One whose source was moved does not get
// what is written under the old path.
func isLate(m *wire.Mirror, age time.Duration) bool {
	every, progress := time.Duration(m.Every)*time.Second, cmp.Or(m.Progress, &wire.MirrorProgress{})
	limit := lateIntervals * every
	switch stuck := m.Worker == "" || progress.Failure != ""; {
	case stuck && m.Newest == nil:
		limit = min(limit, lateIfStuck)
	case stuck:
		limit = min(limit, every+lateIfStuck)
	}
	return every != 0 && (age > max(limit, overdueAfter) || progress.Moved != "")
}

// worker names the host of the receiver; "": none is connected.
func (m *Mirrors) worker(root inode.Ino) string {
	if s, ok := m.k.st.Session(m.mirrors.Receiver(root)); ok && m.host.Connected(s.ID) {
		return cmp.Or(s.Host, fmt.Sprint("session ", s.ID))
	}
	return ""
}

func (m *Mirrors) snapInfo(id inode.SnapID) *wire.SnapInfo {
	s, ok := m.k.snaps.Get(id)
	if !ok {
		return nil
	}
	info := &wire.SnapInfo{ID: s.ID, Name: s.Name, Time: s.Time, Of: "."}
	addOwn(info, s, nil)
	return info
}

// lostPaths begin at the mirror, without a slash.
func (m *Mirrors) lostPaths(id inode.SnapID, most int) (paths []string) {
	s, _ := m.k.snaps.Get(id)
	bytes := 0
	for _, slot := range s.Lost[:min(most, len(s.Lost))] {
		p := strings.TrimPrefix(m.k.st.PathOf(inode.Ino(slot).In(id)), m.k.st.PathOf(s.Root.In(id))+"/")
		if bytes += len(p); bytes > maxLostBytes {
			break
		}
		paths = append(paths, p)
	}
	return paths
}

// List answers wire.AskMirrorList.
func (m *Mirrors) List(_ *Request, _ *wire.SnapArgs, answer func(*wire.MirrorList, error)) {
	answer(&wire.MirrorList{Mirrors: m.Status()}, nil)
}

// Get answers wire.AskMirrorGet.
func (m *Mirrors) Get(q *Request, args *wire.MirrorGetArgs, answer func(*wire.MirrorList, error)) {
	switch info, ok := m.mirrors.Get(q.Dir); {
	case args.Claimed && m.mirrors.Receiver(q.Dir) != q.Session:
		answer(nil, ErrFenced)
	case !ok:
		answer(&wire.MirrorList{}, nil)
	default:
		x := m.describe(&info, maxLostBytes)
		if args.Claimed || args.Credential {
			x.Credential = info.Settings.Credential
		}
		x.Upgraded = args.Claimed && m.k.host.MastersHave(wire.Release5)
		answer(&wire.MirrorList{Mirrors: []wire.Mirror{x}}, nil)
	}
}

// Set answers wire.AskMirrorSet.
func (m *Mirrors) Set(q *Request, args *wire.MirrorSetArgs, answer func(*wire.Empty, error)) {
	k, kind := m.k, wire.EventMirrorChanged
	op := func(pipeline.Pending) (state.Op, error) { return m.setOp(q, state.MirrorSettings(args.Settings)) }
	done := func(err error) {
		if err == nil {
			k.record(kind, q.Dir, q.By, settingsText(&args.Settings))
		}
		answer(&wire.Empty{}, err)
	}
	log := func(logged func(error)) {
		k.submit(k.root(q.Dir), func() []inode.Ino { return []inode.Ino{q.Dir} }, op, func(_ *state.Result, err error) { logged(err) })
	}
	switch o, err := op(nil); {
	case o == nil || err != nil:
		answer(&wire.Empty{}, err)
	case m.mirrors.Over(q.Dir) != 0:
		log(done)
	default:
		kind = wire.EventMirrorAdded
		m.atRest(q.Dir, log, done)
	}
}

func settingsText(s *wire.MirrorSettings) string {
	text := "of streams"
	if s.Source != "" {
		text = fmt.Sprintf("of %s, every %v", s.Source, time.Duration(s.Every)*time.Second)
	}
	return text + ", keep " + cmp.Or(s.Keep, "all")
}

func checkSettings(s *state.MirrorSettings) error {
	switch {
	case len(s.Credential) > state.MaxMirrorText || len(s.Source) > state.MaxMirrorText/2:
		return status.Errorf(status.Invalid, "the credential is too long; give the file that 'varve client add' has written")
	case time.Duration(max(s.Every, s.VerifyEvery))*time.Second > maxEvery:
		return status.Errorf(status.Invalid, "give an interval of at most a year")
	case s.Sample < 0 || s.Sample > 1:
		return status.Errorf(status.Invalid, "give a sample of at most 100%%")
	case s.Keep == "":
		return nil
	}
	rule, err := parseRetention(s.Keep)
	s.Keep = rule.String()
	return err
}

func (m *Mirrors) setOp(q *Request, settings state.MirrorSettings) (state.Op, error) {
	k := m.k
	_, err := k.manager(q)
	if err = cmp.Or(err, checkSettings(&settings)); err != nil {
		return nil, err
	}
	old, exists := m.mirrors.Get(q.Dir)
	if settings.Source != "" {
		settings.Credential = cmp.Or(settings.Credential, old.Settings.Credential)
	}
	op := &state.SetMirror{Own: *k.createOp(q.Dir, m.freeName(q.Dir, state.HoldOwn), true), Settings: settings}
	switch other := m.mirrors.Overlapping(q.Dir); {
	case exists && settings == old.Settings:
		return nil, nil
	case exists:
		return op, nil
	case other != 0:
		return nil, status.Errorf(status.Invalid, "%q is a mirror, and one cannot be in another; choose a directory beside it",
			k.st.PathOf(other))
	case len(m.mirrors.All()) >= maxMirrors:
		return nil, status.Limitf(status.NoSpace, "a cluster can have %d mirrors; mirror a directory above several", maxMirrors)
	}
	return op, m.checkRoom(q.Dir)
}

// freeName makes the name of a new snapshot of a wish, which may be anything.
func (m *Mirrors) freeName(dir inode.Ino, wish string) string {
	if !validName(wish) {
		wish = timeName(m.k.host.Now())
	}
	taken := map[string]bool{}
	for _, s := range m.k.snaps.Having(dir) {
		taken[s.Name] = true
	}
	name := wish
	for n := 2; taken[name]; n++ {
		suffix := fmt.Sprint(".", n)
		name = wish[:min(len(wish), inode.NameMax-len(suffix))] + suffix
	}
	return name
}

func validName(name string) bool {
	return name != "" && name != "." && name != ".." && len(name) <= inode.NameMax && !strings.ContainsAny(name, "/\x00")
}

// atRest calls try behind a barrier until that ends with something other than status.Again. After a success no mount
// has anything of the living tree cached.
func (m *Mirrors) atRest(dir inode.Ino, try func(done func(error)), done func(error)) {
	var b *barrier.Barrier
	tried := func(err error) {
		if status.CodeOf(err) == status.Again {
			b.Again(dir)
		} else if b.End(); err != nil {
			done(err)
		} else {
			m.host.RevokeBelow(dir, func() { done(nil) })
		}
	}
	b = m.k.barriers.New([]inode.Ino{dir}, func() { try(tried) }, func(err error) {
		done(status.Errorf(status.Timeout, "%s holds it up: %s", b.Holder(), status.DetailOf(err)))
	})
	b.Start()
}

// settle calls done when no chunk of a mirror has a lease.
func (m *Mirrors) settle(dir inode.Ino, done func(error)) {
	m.atRest(dir, func(tried func(error)) {
		var err error
		m.k.st.Leases(func(c state.ChunkInfo) bool {
			if m.k.st.Within(c.Ino, dir) {
				err = status.Again
			}
			return err == nil
		})
		tried(err)
	}, done)
}

// Claim answers wire.AskMirrorClaim.
func (m *Mirrors) Claim(q *Request, args *wire.MirrorClaimArgs, answer func(*wire.Empty, error)) {
	done := func(err error) { answer(&wire.Empty{}, err) }
	op := func(pipeline.Pending) (state.Op, error) {
		op := &state.ClaimMirror{Attempt: state.Attempt{Root: q.Dir, Number: args.Attempt}, Session: q.Session}
		_, exists := m.mirrors.Get(q.Dir)
		switch own := m.mirrors.Receiver(q.Dir) == q.Session; {
		case args.Release && !own:
			return nil, nil
		case args.Release:
			op.Session = 0
		case args.Attempt != 0 && !own:
			return nil, ErrFenced
		case !exists:
			return nil, errNoMirror
		case !own && !args.Force && m.worker(q.Dir) != "":
			return nil, status.Errorf(status.Busy, "%s is receiving into the mirror; wait for that, or stop it", m.worker(q.Dir))
		}
		return op, nil
	}
	touch := touchIf(q.Dir, func() bool { o, _ := op(nil); return o != nil })
	m.k.submit(m.k.root(q.Dir), touch, op, func(_ *state.Result, err error) {
		if err != nil || args.Attempt == 0 {
			done(err)
			return
		}
		m.settle(q.Dir, done)
	})
}

func touchIf(dir inode.Ino, changes func() bool) func() []inode.Ino {
	return func() []inode.Ino {
		if changes() {
			return []inode.Ino{dir}
		}
		return nil
	}
}

// Report answers wire.AskMirrorReport.
func (m *Mirrors) Report(q *Request, args *wire.MirrorReportArgs, answer func(*wire.Empty, error)) {
	if m.mirrors.Receiver(q.Dir) != q.Session {
		answer(nil, ErrFenced)
		return
	}
	r, p := m.k.root(q.Dir), args.Progress
	if p.Doing, p.Failure = clip(p.Doing), clip(p.Failure); p.Failure != "" && r.progress.Failure == "" {
		m.k.record(wire.EventMirrorFailed, q.Dir, "", p.Failure)
	}
	p.Moved = clip(p.Moved)
	r.progress = p
	answer(&wire.Empty{}, nil)
}

// Verified answers wire.AskMirrorVerified.
func (m *Mirrors) Verified(q *Request, args *wire.MirrorVerifiedArgs, answer func(*wire.Empty, error)) {
	v := state.Verification(args.Outcome)
	v.Time, v.Snap, v.First = m.k.host.Now().UnixNano(), clip(v.Snap), clip(v.First)
	done := func(_ *wire.SnapRoot, err error) { answer(&wire.Empty{}, err) }
	m.k.order(q, wire.EventMirrorVerified, done, func(*access.Caller) (state.Op, string, error) {
		if _, ok := m.mirrors.Get(q.Dir); !ok {
			return nil, "", errNoMirror
		}
		return &state.MirrorVerified{Root: q.Dir, Outcome: v}, fmt.Sprintf("%s; differences: %d", v.Snap, v.Differences), nil
	})
}

// notInMirror refuses a snapshot or a schedule.
func (k *Keeper) notInMirror(dir inode.Ino) error {
	if state.MirrorsOf(k.st).Over(dir) != 0 {
		return status.Errorf(status.ReadOnly, "a mirror has only the snapshots that it receives; take them at its source")
	}
	return nil
}

// takesSubmirrors is false for the snapshot of another site, since no delta leads to one that has a state.Submirror.
func (k *Keeper) takesSubmirrors(op *state.CreateSnap) bool {
	return op.Owner == "" && k.host.MastersHave(wire.Release5)
}

// checkMirrors refuses a snapshot that would show a part of a delta.
func (k *Keeper) checkMirrors(op *state.CreateSnap) error {
	return state.MirrorsOf(k.st).CheckCopyable(op.Root, k.takesSubmirrors(op))
}

// aboveMirrors returns the entry for a snapshot.
func (k *Keeper) aboveMirrors(op *state.CreateSnap) state.Op {
	if k.takesSubmirrors(op) && state.MirrorsOf(k.st).Overlapping(op.Root) != 0 {
		return &state.SnapAbove{CreateSnap: *op}
	}
	return op
}

// runningPolicy is the policy of a root, whose schedule pauses in a mirror.
func (k *Keeper) runningPolicy(dir inode.Ino) state.SnapPolicy {
	p := k.snaps.Policy(dir)
	if p.Every != 0 && k.notInMirror(dir) != nil {
		p = state.SnapPolicy{Limit: p.Limit}
	}
	return p
}
