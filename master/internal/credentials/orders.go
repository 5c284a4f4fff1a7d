package credentials

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Order is who has ordered something, and where the outcome goes: the credential, or an error.
type Order struct {
	By   string
	Done func(*wire.CredentialInfo, error)

	unwritten []string // see wire.CredentialInfo
}

// Add makes a credential for the directory root.
func (m *Manager) Add(args *wire.CredentialArgs, root inode.Ino, o Order) {
	op, err := m.addOp(args, root)
	if err = cmp.Or(err, m.checkRates(args)); err != nil {
		o.Done(nil, err)
		return
	}
	m.log(args.Name, op, wire.EventClientAdded, "", m.withOldSnaps(args, m.withRates(args, o)))
}

// withOldSnaps returns an order that also carries out wire.CredentialArgs.OldSnaps, once it has succeeded.
func (m *Manager) withOldSnaps(args *wire.CredentialArgs, o Order) Order {
	first := o
	first.Done = func(info *wire.CredentialInfo, err error) {
		if err != nil || !args.OldSnaps || !state.SnapsOf(m.st).Upgraded() {
			o.Done(info, err)
			return
		}
		m.log(args.Name, &state.ShowOldSnaps{Name: args.Name}, wire.EventClientChanged, "it sees older snapshots, too", o)
	}
	return first
}

func (m *Manager) addOp(args *wire.CredentialArgs, root inode.Ino) (*state.AddCredential, error) {
	if err := auth.CheckName(args.Name); err != nil {
		return nil, status.Errorf(status.Invalid, "%v", err)
	}
	if addr := m.host.OldServer(wire.Credentials); addr != "" {
		return nil, oldServer(addr)
	}
	if args.Mirror && !m.host.MastersHave(wire.Mirrors) {
		return nil, status.Errorf(status.Unsupported, "a master is of a version without mirrors; upgrade it first")
	}
	if root == 0 {
		return nil, status.Errorf(status.Invalid, "a credential needs a directory")
	}
	key, err := parseKey(args.Key)
	if err != nil {
		return nil, err
	}
	rule := auth.Rule{Root: root, Mirror: args.Mirror, ReadOnly: args.Mirror, EncryptData: args.Mirror}
	rule, err = edited(rule, args, root, m.lifetimeFrom(args))
	return &state.AddCredential{Name: args.Name, Key: key, Rule: rule}, err
}

// Change changes the rule of a credential, also for the mounts that use it. root is 0 if the directory stays.
func (m *Manager) Change(args *wire.CredentialArgs, root inode.Ino, o Order) {
	k, o := m.claim(args.Name, o)
	if k == nil {
		return
	}
	rule, err := edited(k.Rule, args, root, m.lifetimeFrom(args))
	if err = cmp.Or(err, m.checkRates(args)); err != nil {
		o.Done(nil, err)
		return
	}
	if onlyRates(args) {
		m.logRates(args, o)
		return
	}
	next, asked := map[string]*auth.Rule{k.Name: &rule}, m.elapsed()
	if onlyLongLifetime(args, root) {
		clear(next) // the old date might pass while an absent mount is waited for
	}
	m.host.Drain(func(name string) *auth.Rule { return next[name] }, func(late []string) {
		if m.table().Named(k.Name) != k {
			o.Done(nil, status.Errorf(status.NotKnown, "the credential %s was revoked meanwhile", k.Name))
			return
		}
		if args.Lifetime != nil && rule.Expires != 0 { // it begins now
			rule.Expires += min(m.elapsed()-asked, math.MaxInt64-rule.Expires)
		}
		o.unwritten = late
		m.trackTenants()
		m.log(k.Name, &state.SetRule{Name: k.Name, Rule: rule}, wire.EventClientChanged, "", m.withOldSnaps(args, m.withRates(args, o)))
	})
}

// onlyLongLifetime reports whether a change sets nothing but an expiry that leaves mounts their full time to write out.
func onlyLongLifetime(args *wire.CredentialArgs, root inode.Ino) bool {
	life := args.Lifetime
	return life != nil && (*life == 0 || *life >= int64(2*writeOutAhead)) && root == 0 &&
		*args == wire.CredentialArgs{Name: args.Name, Lifetime: life, Clock: args.Clock}
}

// Revoke ends a credential and its sessions. It waits for no other order.
func (m *Manager) Revoke(name string, o Order) {
	k := m.table().Named(name)
	if k == nil || k.Export != nil {
		o.Done(nil, unknown(name))
		return
	}
	mounts := m.mountsOf(name)
	text := fmt.Sprintf("mounts locked out: %d", len(mounts))
	o.unwritten = writers(mounts)
	m.trackTenants()
	m.log(name, &state.RevokeCredential{Name: name}, wire.EventClientRevoked, text, o)
}

// trackTenants comes before an entry that may end a grant. The cluster's first snapshot may be taken after that, and
// still have the tenant's files.
func (m *Manager) trackTenants() {
	if !state.SnapsOf(m.st).Upgraded() && m.host.MastersHave(wire.Release5) {
		m.host.Log(&state.UpgradeSnaps{}, func(state.Result, error) {}) // if it fails, so does the next entry
	}
}

// writers names the mounts whose rule lets them accept changes.
func writers(mounts []Mount) (names []string) {
	for _, who := range mounts {
		if !who.Rule.ReadOnly {
			names = append(names, who.Name)
		}
	}
	return names
}

// Rotate gives a credential a second key, or retires the first.
func (m *Manager) Rotate(args *wire.RotateArgs, o Order) {
	k, o := m.claim(args.Name, o)
	if k == nil {
		return
	}
	if args.Key == "" {
		m.finishRotation(k, args.Force, o)
		return
	}
	key, err := parseKey(args.Key)
	if err == nil && k.Rotating() && !args.Force {
		err = status.Errorf(status.Busy,
			"the credential %s has two keys; --finish retires the older one, --force replaces the newer one", k.Name)
	}
	if err != nil {
		o.Done(nil, err)
		return
	}
	if k.Rotating() { // the newer key is replaced
		o.unwritten = writers(slices.DeleteFunc(m.mountsOf(k.Name), func(who Mount) bool { return who.Key != k.Key }))
	}
	m.log(k.Name, &state.AddKey{Name: k.Name, Key: key}, wire.EventClientRotated, "it has a second key", o)
}

// finishRotation retires the older key. While mounts use it, it has them read their files anew, and answers Again.
func (m *Manager) finishRotation(k *state.Credential, force bool, o Order) {
	if !k.Rotating() {
		o.Done(nil, status.Errorf(status.Invalid, "the credential %s has only one key", k.Name))
		return
	}
	late := slices.DeleteFunc(m.mountsOf(k.Name), func(who Mount) bool { return who.Key == k.Key })
	if len(late) == 0 || force {
		o.unwritten = writers(late)
		m.log(k.Name, &state.RetireKey{Name: k.Name}, wire.EventClientRotated, "its older key is retired", o)
		return
	}
	for _, who := range late {
		m.host.Reconnect(who.Session, &k.Rule)
	}
	o.Done(nil, status.Errorf(status.Again, "mounts that have not shown the new key: %d", len(late)))
}

// claim finds the credential of an order, and keeps other orders off it until the returned one is done. If that is
// impossible it ends the order, and returns nil.
func (m *Manager) claim(name string, o Order) (*state.Credential, Order) {
	k := m.table().Named(name)
	switch {
	case k == nil || k.Export != nil:
		o.Done(nil, unknown(name))
		return nil, o
	case m.ordered[name]:
		o.Done(nil, status.Errorf(status.Busy, "another command is changing the credential %s", name))
		return nil, o
	}
	m.ordered[name] = true
	return k, Order{By: o.By, Done: func(info *wire.CredentialInfo, err error) {
		delete(m.ordered, name)
		o.Done(info, err)
	}}
}

// log logs an order and makes it hold. Without a text, its event has the rule.
func (m *Manager) log(name string, op state.Op, kind wire.EventKind, text string, o Order) {
	before := m.table().Named(name)
	m.host.Log(op, func(res state.Result, err error) {
		if err = pipeline.Err(&res, err); err != nil {
			o.Done(nil, explain(name, err))
			return
		}
		k := m.table().Named(name)
		m.noteLifetime(name, before, k)
		if k == nil {
			k = before
		}
		m.host.Changed()
		info := m.describe(k, m.mountsOf(name))
		if text == "" {
			text = ruleText(&info)
		}
		if info.Unwritten = o.unwritten; len(o.unwritten) > 0 {
			text += "; " + mayHaveLost(o.unwritten)
		}
		m.host.Record(wire.Event{Kind: kind, Subject: name, Text: text, By: o.By})
		m.enforce()
		o.Done(&info, nil)
	})
}

func mayHaveLost(mounts []string) string {
	return "mounts that may have lost unwritten changes: " + strings.Join(mounts, ", ")
}

// explain says what it means that the state has refused an operation.
func explain(name string, err error) error {
	switch code := status.CodeOf(err); code {
	case status.NotFound:
		return unknown(name)
	case status.Exists:
		return status.Errorf(code, "credential %s ('varve client rotate' makes a new file for it)", name)
	case status.Busy:
		return status.Errorf(status.Again, "the sessions of the revoked credential %s are still ending", name)
	case status.Invalid:
		return status.Errorf(code, "this key is in use, or has been")
	case status.NoSpace:
		return status.Errorf(status.Invalid, "there are %d credentials, which is the limit", state.MaxCredentials)
	default:
		return err
	}
}

func oldServer(addr string) error {
	return status.Errorf(status.Unsupported, "the chunkserver %s knows no credentials; upgrade it first", addr)
}

func unknown(name string) error {
	return status.Errorf(status.Invalid, "there is no credential %q; 'varve client list' has their names", name)
}

func parseKey(text string) (auth.PublicKey, error) {
	key, err := auth.ParsePublicKey(text)
	if err != nil {
		err = status.Errorf(status.Invalid, "%v", err)
	}
	return key, err
}

// edited is a rule with what the arguments set.
func edited(r auth.Rule, args *wire.CredentialArgs, root inode.Ino, now int64) (auth.Rule, error) {
	moved := root != 0 && root != r.Root
	if moved {
		r.Root = root
	}
	setFlag(&r.ReadOnly, args.ReadOnly)
	setFlag(&r.Admin, args.Admin)
	setFlag(&r.EncryptData, args.EncryptData)
	if to := args.Mapping; to != nil {
		r.MapRoot, r.MapAll = nil, nil
		switch user := (&auth.User{Uid: to.Uid, Gid: to.Gid}); to.Who {
		case wire.MapRoot:
			r.MapRoot = user
		case wire.MapAll:
			r.MapAll = user
		case "":
		default:
			return r, status.Errorf(status.Invalid, "a mapping of %q", to.Who)
		}
	}
	if args.Mirror && !r.Mirror ||
		r.Mirror && (moved || !r.ReadOnly || r.Admin || !r.EncryptData || r.MapRoot != nil || r.MapAll != nil) {
		return r, status.Errorf(status.Invalid, "the directory and the rights of a mirror's credential are fixed, and it "+
			"takes only --from and --expires; for anything else add another credential")
	}
	switch life := args.Lifetime; {
	case life == nil:
	case *life < 0 || *life > math.MaxInt64-now:
		return r, status.Errorf(status.Invalid, "the time at which it expires is past, or too far away")
	case *life == 0:
		r.Expires = 0
	default:
		r.Expires = now + *life
	}
	var err error
	if args.From != nil {
		r.From, err = networks(*args.From)
	}
	return r, err
}

func setFlag(flag, to *bool) {
	if to != nil {
		*flag = *to
	}
}

func networks(texts []string) (list []auth.Network, err error) {
	if len(texts) > auth.MaxNetworks {
		return nil, status.Errorf(status.Invalid, "%d networks, where %d are allowed", len(texts), auth.MaxNetworks)
	}
	for _, text := range texts {
		n, err := auth.ParseNetwork(text)
		if err != nil {
			return nil, status.Errorf(status.Invalid, "%v", err)
		}
		list = append(list, n)
	}
	return list, nil
}

// ruleText is a rule in an event.
func ruleText(i *wire.CredentialInfo) string {
	parts := append([]string{i.Path}, i.Rights()...)
	if len(i.From) > 0 {
		parts = append(parts, "from "+strings.Join(i.From, " "))
	}
	if i.Expires != 0 {
		parts = append(parts, "until "+stamp(i.Expires))
	}
	return strings.Join(parts, ", ")
}
