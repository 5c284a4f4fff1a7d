package credentials

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// revokedInStatus is how many of the retired keys a status has.
const revokedInStatus = 16

// List describes all credentials, and who was locked out.
func (m *Manager) List() *wire.CredentialList { return m.list(true, len(m.table().Retired())) }

// Status is List with only the credentials that are in use, expire soon or have lost their directory, and the latest
// revocations; nil if that is empty.
func (m *Manager) Status() *wire.CredentialList {
	list := m.list(false, revokedInStatus)
	if len(list.Credentials)+len(list.Revoked)+len(list.Refusals)+list.Enrolled == 0 {
		return nil
	}
	return list
}

func (m *Manager) list(unused bool, retired int) *wire.CredentialList {
	mounts := map[string][]Mount{}
	for _, who := range m.host.Mounts() {
		mounts[who.Credential] = append(mounts[who.Credential], who)
	}
	list := &wire.CredentialList{Credentials: []wire.CredentialInfo{}, Refusals: slices.Clone(m.refusals)}
	for _, k := range m.table().All() {
		if k.Export != nil {
			list.Enrolled += len(mounts[k.Name])
		} else if unused || len(mounts[k.Name]) > 0 || m.expiresSoon(k) || !m.st.Within(k.Rule.Root, inode.Root) {
			list.Credentials = append(list.Credentials, m.describe(k, mounts[k.Name]))
		}
	}
	keys := m.table().Retired()
	for _, r := range slices.Backward(keys[max(0, len(keys)-retired):]) {
		key := wire.RevokedKey{Name: r.Name, Key: r.Key.String(), Time: r.Time, Rotated: r.Rotated}
		list.Revoked = append(list.Revoked, key)
	}
	return list
}

func (m *Manager) describe(k *state.Credential, mounts []Mount) wire.CredentialInfo {
	r := &k.Rule
	info := wire.CredentialInfo{
		Name: k.Name, Key: k.Key.String(), Added: k.Added, Path: m.st.PathOf(r.Root), Mounts: len(mounts),
		ReadOnly: r.ReadOnly, Admin: r.Admin, EncryptData: r.EncryptData, Mirror: r.Mirror,
		Expires: r.Expires, Expired: r.Expired(m.now()), Expiring: m.expiresSoon(k), Limits: m.host.Limits(k.Name),
	}
	switch {
	case r.MapAll != nil:
		info.Mapping = &wire.Mapping{Who: wire.MapAll, Uid: r.MapAll.Uid, Gid: r.MapAll.Gid}
	case r.MapRoot != nil:
		info.Mapping = &wire.Mapping{Who: wire.MapRoot, Uid: r.MapRoot.Uid, Gid: r.MapRoot.Gid}
	}
	for _, n := range r.From {
		info.From = append(info.From, n.String())
	}
	if k.Rotating() {
		info.OldKey = k.OldKey.String()
		for _, who := range mounts {
			if who.Key != k.Key {
				info.OldKeyUsers = append(info.OldKeyUsers, who.Name)
			}
		}
	}
	return info
}
