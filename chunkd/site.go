package chunkd

import (
	"fmt"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/topology"
	"github.com/varvefs/varve/wire"
)

// site is what the settings say of where a server is, as far as that can change while it runs. It is immutable.
type site struct{ rack, labels string }

func checkRack(rack string) error {
	if _, err := topology.ParseRack(rack); err != nil {
		return fmt.Errorf("chunkd.rack: %w", err)
	}
	return nil
}

// Relabel replaces Config.Rack and Config.Labels, unless one of them is changed to something that is not valid. The
// masters learn of it with the next heartbeat.
//
// Start takes any text for labels, as releases did: the master leaves out what is no label, and reports it.
func (s *Server) Relabel(rack, labels string) error {
	if err := checkRack(rack); err != nil {
		return err
	}
	if _, err := class.ParseLabels(labels); err != nil && labels != s.site.Load().labels {
		return fmt.Errorf("chunkd.labels: %w", err)
	}
	s.site.Store(&site{rack, labels})
	return nil
}

// addTo completes a heartbeat.
func (at *site) addTo(b *wire.Beat) *wire.Beat {
	b.Relabel, b.Rack, b.Labels = true, at.rack, at.labels
	return b
}
