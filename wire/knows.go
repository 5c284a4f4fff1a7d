package wire

import "github.com/varvefs/varve/codec"

// Features are parts of the protocol and of the stored formats that not every released version
// has. What needs one begins when all who have to understand it have said that they do.
type Features uint64

// The features. The numbers are on the wire: append only.
const (
	Trash         Features = 1 << iota // removed files are kept for a while
	FileFlags                          // immutable, append-only and the like
	Quotas                             // limits for directories, users and groups
	Snapshots                          // chunks that several files have
	Punches                            // lost chunks are taken from files
	Maintenance                        // chunkservers may be away for a while
	Disks                              // the changelog has the disks of chunkservers
	CheckedCopies                      // snapshots follow all rules of cp -a
	ExactQuotas                        // quotas count the filled pages of files, and open files without a name
	TrashV2                            // the trash knows who removed what
	BindRoots                          // the master confines tools below Asker.Root
)

// Supported are the features of this version.
const Supported = Trash | FileFlags | Quotas | Snapshots | Punches | Maintenance | Disks | CheckedCopies | ExactQuotas | TrashV2 |
	BindRoots

// Known are the features that came with the exchange of features.
//
// Deprecated: use Supported.
const Known = Trash | FileFlags | Quotas | Snapshots | Punches | Maintenance

// Has says whether all of want are there.
func (f Features) Has(want Features) bool { return f&want == want }

// Knows tells the other side which features the sender has. Voters send it to each other behind a VoterBeat, as a notice, which
// older versions pass over; a mount sends it to the master at the beginning of a connection. Reply: Empty.
type Knows struct{ Features Features }

func (*Knows) Kind() Kind              { return KindKnows }
func (m *Knows) Fields(c *codec.Codec) { codec.Uint(c, &m.Features) }

// AskFeatures asks the master on this connection which features it has. It needs no session, and is answered before any
// later request. Reply: Knows; older versions answer Unsupported.
type AskFeatures struct{}

func (*AskFeatures) Kind() Kind          { return KindAskFeatures }
func (*AskFeatures) Fields(*codec.Codec) {}
