package chunks

import (
	"time"

	"github.com/varvefs/varve/internal/data/topology"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// fileEvery is the time between two looks at the file.
const fileEvery = 5 * time.Second

// topologyFile is the file that the setting master.topology names. Each master has its own, and they may differ, so
// only the changelog's map is in force: a failover moves no host to another rack. The leader loads its file into a
// cluster that has never had a map. Later it only reports a difference.
type topologyFile struct {
	reading bool
	next    time.Time
	read    bool // at least once
	rules   topology.Map
	err     error
}

// pollFile reads the file when that is due, on another goroutine: it may be on a disk that hangs.
func (t *Topology) pollFile() {
	f := &t.file
	if t.cfg.TopologyFile == "" || f.reading || t.host.Now().Before(f.next) {
		return
	}
	f.reading = true
	go func() {
		rules, err := readMap(t.cfg)
		t.host.Post(func() {
			if !t.ended {
				t.fileRead(rules, err)
			}
		})
	}()
}

func readMap(cfg *Config) (topology.Map, error) {
	text, err := cfg.ReadText(cfg.TopologyFile)
	if err != nil {
		return topology.Map{}, err
	}
	return topology.Parse(cfg.TopologyFile, text)
}

// fileRead takes in what the file has.
func (t *Topology) fileRead(rules topology.Map, err error) {
	t.file = topologyFile{next: t.host.Now().Add(fileEvery), read: true, rules: rules, err: err}
	hasMap := t.records().Text(state.TopologyKey{Kind: state.TopologyMap}) != ""
	if rules.Len() > 0 && !hasMap && t.loading == 0 && t.loggable() {
		t.load(rules, "", func(*wire.PlaceReply, error) {}) // the next look tries again
	}
}

// FileDiffers reports whether the file of master.topology has another map than the one in force, or why it has none.
func (t *Topology) FileDiffers() (bool, error) {
	f := &t.file
	return f.read && f.err == nil && t.loading == 0 && !f.rules.Equal(t.locator.rules), f.err
}
