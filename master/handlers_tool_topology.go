package master

import "github.com/varvefs/varve/wire"

// askSetRack answers wire.AskSetRack.
func askSetRack(l *loop, q *request, args *wire.PlaceArgs) {
	l.chunks.Topology.SetRack(args, q.by(), answerer[wire.PlaceReply](l, q))
}

// askSetLabels answers wire.AskSetLabels.
func askSetLabels(l *loop, q *request, args *wire.PlaceArgs) {
	l.chunks.Topology.SetLabels(args, q.by(), answerer[wire.PlaceReply](l, q))
}

// askTopology answers wire.AskTopology.
func askTopology(l *loop, _ struct{}) (*wire.TopologyMap, error) { return l.chunks.Topology.Map(), nil }

// askLoadTopology answers wire.AskLoadTopology.
func askLoadTopology(l *loop, q *request, args *wire.TopologyMap) {
	l.chunks.Topology.Load(args, q.by(), answerer[wire.PlaceReply](l, q))
}
