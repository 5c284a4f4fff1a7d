package state

import (
	"encoding/binary"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/exports"
)

// A tenant is a directory to which a credential or a line of the exports is confined, and a grant is the right of one
// such credential or line to its directory. From SeparateTrash on, each entry records the tenants that were above it at
// its removal, and the number of the newest grant. A confined mount reaches only the entries that name its tenant and
// are not older than its grant, wherever their directories have been moved since.

const (
	firstGrant = 1  // the number of the grants that SeparateTrash has found
	maxTenants = 64 // of nested tenants an entry records so many, the innermost first
	inoBytes   = 8
)

// tenancyRec is the one record that SeparateTrash makes.
type tenancyRec struct {
	memory   uint64    // of all accounts
	grant    uint32    // the highest number
	restorer TrashView // of the directory that is being filled
}

func (h *tenancyRec) fields(c *codec.Codec) {
	c.U64(&h.memory)
	c.U32(&h.grant)
	h.restorer.fields(c)
}

type grantRec struct {
	key    uint64
	number uint32 // 0: free
}

func (g *grantRec) fields(c *codec.Codec) {
	c.U64(&g.key)
	c.U32(&g.number)
}

// tenantIndex follows from the credentials and the grants. It is immutable, and not in images.
type tenantIndex struct {
	grants map[uint64]uint32 // key -> number
	of     Credentials
	roots  map[inode.Ino]bool // nil: only grants is set
	paths  map[string]bool    // of the exports
}

// Separated reports whether SeparateTrash has been applied.
func (t Trash) Separated() bool { return t.s.trash.tenancy.n > 1 }

func credentialGrant(k *Credential) uint64 {
	return hashBytes(mix(uint64(k.Added))^uint64(k.Rule.Root), []byte(k.Name))
}

func exportGrant(line exports.Line) uint64 {
	return hashBytes(0, append(codec.Append(codec.Append(nil, &line.From), &line.Password), line.Path...))
}

// sameSlice reports whether two immutable lists are the same one.
func sameSlice[T comparable](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// numberGrants gives the grants that were made since the last removal the next number, and forgets those that ended.
func (t Trash) numberGrants() {
	b, table := &t.s.trash, t.s.credentials
	if was := &b.tenants; was.roots != nil && sameSlice(was.of.list, table.list) && sameSlice(was.of.exports, table.exports) {
		return
	}
	b.tenants = tenantIndex{of: table, roots: map[inode.Ino]bool{}, paths: map[string]bool{}}
	fresh := map[uint64]bool{}
	for _, k := range table.list {
		if b.tenants.roots[k.Rule.Root] = true; k.Export == nil {
			fresh[credentialGrant(k)] = true
		}
	}
	for _, line := range table.exports {
		if line.Path != "/" && line.Path != exports.MetaPath {
			b.tenants.paths[line.Path], fresh[exportGrant(line)] = true, true
		}
	}
	for g := uint32(1); g < b.grants.n; g++ {
		if rec := b.grants.at(g); fresh[rec.key] {
			delete(fresh, rec.key)
		} else if rec.number != 0 {
			b.grants.release(g, grantRec{})
		}
	}
	if len(fresh) > 0 {
		b.tenancy.mut(1).grant++
	}
	for _, key := range slices.Sorted(maps.Keys(fresh)) {
		*b.grants.mut(b.grants.alloc()) = grantRec{key, b.tenancy.at(1).grant}
	}
	t.indexGrants()
}

func (t Trash) indexGrants() {
	b := &t.s.trash
	b.tenants.grants = map[uint64]uint32{}
	for g := uint32(1); g < b.grants.n; g++ {
		if rec := b.grants.at(g); rec.number != 0 {
			b.tenants.grants[rec.key] = rec.number
		}
	}
}

// tenantsAbove encodes the tenants that an entry is below now, the innermost first.
func (t Trash) tenantsAbove(x uint32) (list []byte) {
	s, known := t.s, &t.s.trash.tenants
	if len(known.roots)+len(known.paths) == 0 {
		return nil
	}
	for t.at(x).role != LiveMirror {
		x = t.entryOf(t.at(x).dir)
	}
	dir, at := t.at(x).target, ""
	if len(known.paths) > 0 {
		at = s.PathOf(s.numberOf(dir))
	}
	for ; s.above(dir) != 0 && len(list) < maxTenants*inoBytes; dir = s.above(dir) {
		if ino := s.numberOf(dir); known.roots[ino] || known.paths[at] {
			list = binary.LittleEndian.AppendUint64(list, uint64(ino))
		}
		at, _ = path.Split(at)
		at = at[:max(len(at)-1, 0)]
	}
	return list
}

// renumberTenant keeps the entries and grants of a tenant whose directory was restored. Its credentials still have the
// old number.
func (t Trash) renumberTenant(old, dir inode.Ino) {
	if !t.Separated() {
		return
	}
	b, keys := &t.s.trash, map[uint64]uint64{}
	for _, was := range t.s.credentials.list {
		if k := *was; k.Rule.Root == old {
			k.Rule.Root = dir
			keys[credentialGrant(was)] = credentialGrant(&k)
		}
	}
	for g := uint32(1); g < b.grants.n; g++ {
		if key, ok := keys[b.grants.at(g).key]; ok {
			b.grants.mut(g).key = key
		}
	}
	t.indexGrants()
	for a := uint32(1); a < b.accounts.n; a++ {
		key := t.keyOf(a)
		for at := 0; at < len(key.tenants); at += inoBytes {
			if inode.Ino(binary.LittleEndian.Uint64(key.tenants[at:])) != old {
				continue
			}
			b.byOwner.remove(accountChain(t), a, key.hash())
			key.tenants = slices.Clone(key.tenants)
			binary.LittleEndian.PutUint64(key.tenants[at:], uint64(dir))
			ext := b.accountExts.mut(a)
			t.s.blobs.drop(ext.tenants, ext.size())
			ext.tenants = put(&t.s.blobs, key.tenants)
			b.byOwner.insert(accountChain(t), a, key.hash())
		}
	}
}

// TrashView is the part of the trash that a mount reaches below its root. The zero value is all of it.
type TrashView struct {
	Tenant inode.Ino
	Grant  uint32
}

func (v *TrashView) fields(c *codec.Codec) {
	codec.Uint(c, &v.Tenant)
	c.U32(&v.Grant)
}

// ViewOf returns the view of a session.
func (t Trash) ViewOf(session uint64) TrashView {
	ses, table := t.s.session(session), t.s.credentials
	if ses == nil || ses.info.Credential == "" || !t.Separated() {
		return TrashView{}
	}
	v := TrashView{Tenant: ses.info.Root, Grant: t.s.trash.tenancy.at(1).grant + 1} // unless it has a number already
	k := table.Named(ses.info.Credential)
	if k == nil {
		return v
	}
	if v.Tenant = k.Rule.Root; v.Tenant == inode.Root {
		return TrashView{}
	}
	key := credentialGrant(k)
	for i := 0; k.Export != nil && i < len(table.exports); i++ {
		if table.exports[i].Number == k.Export.Line {
			key = exportGrant(table.exports[i])
		}
	}
	if number, ok := t.s.trash.tenants.grants[key]; ok {
		v.Grant = number
	}
	return v
}

// Hides reports whether an inode is an entry that was removed while the holder of a view had no right to its place.
func (t Trash) Hides(v TrashView, ino inode.Ino) bool {
	return v.Tenant != 0 && t.hides(v, t.entryOf(t.s.slotOf(ino)))
}

func (t Trash) hides(v TrashView, x uint32) bool {
	if v.Tenant == 0 || x == 0 || t.at(x).role == LiveMirror {
		return false
	}
	grant := extOf(&t.s.trash.entryExts, x).grant
	if grant == 0 { // it is older than SeparateTrash
		return v.Grant > firstGrant
	}
	for ino := range slices.Chunk(t.keyOf(t.at(x).account).tenants, inoBytes) {
		if inode.Ino(binary.LittleEndian.Uint64(ino)) == v.Tenant {
			return v.Grant > grant
		}
	}
	return true
}

// The op codes about the tenants of the trash.
const (
	OpSeparateTrash OpCode = iota + 231
	OpRecoverFor
	OpEvictOldest
)

// SeparateTrash has all later removals record their tenants and their memory. Before UpgradeTrash it does nothing.
type SeparateTrash struct{}

// Code is OpSeparateTrash.
func (*SeparateTrash) Code() OpCode { return OpSeparateTrash }

// Fields encodes and decodes.
func (*SeparateTrash) Fields(*codec.Codec) {}

func (*SeparateTrash) String() string { return "SEPARATETRASH()" }

func (*SeparateTrash) apply(s *State, _ *Entry, _ *Result) {
	if t := s.Trash(); t.Upgraded() && !t.Separated() {
		h := extend(&s.trash.tenancy, 1)
		t.numberGrants()
		h.grant = firstGrant
	}
}

// RecoverFor is Recover that leaves in the trash what a view hides.
type RecoverFor struct {
	Recover
	View TrashView
}

// Code is OpRecoverFor.
func (*RecoverFor) Code() OpCode { return OpRecoverFor }

// Fields encodes and decodes.
func (o *RecoverFor) Fields(c *codec.Codec) {
	o.Recover.Fields(c)
	o.View.fields(c)
}

func (o *RecoverFor) String() string {
	return fmt.Sprintf("%sFOR(%d,%d)", &o.Recover, o.View.Tenant, o.View.Grant)
}

func (o *RecoverFor) apply(s *State, _ *Entry, r *Result) { o.recoverAll(s, o.View, r) }
