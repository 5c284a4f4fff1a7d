package wire

import "net"

// Questions about racks and labels.
const (
	AskSetRack      = "setrack"      // PlaceArgs; PlaceReply. It concerns the whole host of the chunkserver
	AskSetLabels    = "setlabels"    // PlaceArgs; PlaceReply
	AskTopology     = "topology"     // no arguments; TopologyMap
	AskLoadTopology = "loadtopology" // TopologyMap; PlaceReply
)

// Where a rack or labels come from. Each overrides those behind it.
const (
	FromCommand = "command" // AskSetRack, AskSetLabels
	FromSetting = "setting" // chunkd.rack, chunkd.labels
	FromMap     = "map"     // AskLoadTopology
)

// PlaceArgs gives a chunkserver a rack or labels, or one of its disks labels.
type PlaceArgs struct {
	Server string `json:"server"`          // its identity or address
	Disk   string `json:"disk,omitempty"`  // its identity
	Value  string `json:"value,omitempty"` // as it was typed; "": no labels
	Reset  bool   `json:"reset,omitempty"` // take back what was given before: the settings and the map count again
}

// PlaceReply says what has come of it.
type PlaceReply struct {
	Value string       `json:"value"`          // the rack or the labels that are in force now
	From  string       `json:"from,omitempty"` // FromCommand, FromSetting or FromMap
	Hosts []RackChange `json:"hosts"`          // those that are in another rack now
}

// RackChange is a host that is in another rack than before; "": in none.
type RackChange struct {
	Host string `json:"host"`
	Old  string `json:"old"`
	New  string `json:"new"`
}

// TopologyMap is the map from addresses to racks.
type TopologyMap struct {
	Text string `json:"text"` // in the syntax of mfstopology.cfg
}

// MisplacedStatus counts the chunks that have a copy where it does not belong, each under the first cause that it has.
// Those with a copy on a disk that is being drained are left out.
type MisplacedStatus struct {
	Host   uint64 `json:"host"`   // two copies share a host, while another host could take one
	Apart  uint64 `json:"apart"`  // two share a rack or a label by which their class keeps them apart
	Labels uint64 `json:"labels"` // one lacks the labels that its class asks for
}

// Where is what people call a chunkserver: the name of its host with its port, or else its address.
func (s *ServerStatus) Where() string {
	if _, port, err := net.SplitHostPort(s.Addr); err == nil && s.Name != "" {
		return net.JoinHostPort(s.Name, port)
	}
	return s.Addr
}
