package locks

// Limits of locks, held or waited for.
const (
	maxPerFile   = 1 << 16
	maxPerTenant = 1 << 18
	maxLocks     = 1 << 22
	// The last reserved locks of the table are only for tenants with up to smallTenant.
	reserved    = 1 << 20
	smallTenant = 1 << 10
	// maxQueues bounds the different ranges and types that are waited for on one file: a release looks at each.
	maxQueues = 1 << 12
)

// MaxClaims is more locks than one session can have; see mayReclaim.
const MaxClaims = 2 * maxPerTenant

// usage counts the locks of a file, of a tenant and of the table.
type usage struct{ file, tenant, all int }

// mayRequest is the limit for a new lock.
func mayRequest(u usage) bool {
	return u.file <= maxPerFile && u.tenant <= maxPerTenant && u.all <= maxLocks &&
		(u.all <= maxLocks-reserved || u.tenant <= smallTenant)
}

// mayReclaim is the limit for a lock that a former master has granted. It is wider, because a request that counted
// once while it waited may have split a lock of its owner.
func mayReclaim(u usage) bool {
	return u.file <= 2*maxPerFile && u.tenant <= MaxClaims && u.all <= 2*maxLocks
}

// usageWith is the usage if a session gets more locks on a file.
func (t *Table) usageWith(s *session, f *file, more int) usage {
	return usage{f.count + more, s.tenant.count + more, t.held + t.waiting + more}
}
