// Package dircache holds the names that a mount has cached of a directory under the capabilities D and W, and decides
// which answers they allow. Package client and the simulation in test/sim/data both run it.
//
// A Dir has two layers. The lower one has the master's names as of the last message that the mount has received. The
// master sends replies and revocations in the order of its state, so Dir.Install and Dir.Revoke only have to follow them.
// The upper one is an overlay of the mount's async operations that have no reply yet. It hides the lower one, so a reply
// that is older than such an operation does no harm. Only the operation's own reply ends its place in the overlay.
//
// A listing has the master's order and cookies, also after the mount's own changes. So a reader can change between the
// cache and the master at any entry.
//
// A listing outlasts a revocation as an outdated one, which answers nothing. The next lookup or page asks for the
// difference since its version. A revocation costs only as much as the names that were used since the last one.
//
// When the mount returns D, the lower layer moves to the list Inactive with the directory's version. It comes back if a
// wire.Revalidate finds that version unchanged.
//
// The package is pure. The owner of a Dir guards it with the lock of its caps.State.
package dircache
