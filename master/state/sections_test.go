package state

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/security/exports"
)

// savedBlocks lists the blocks of the sections whose names begin with prefix.
func savedBlocks(s *State, prefix string) (list []string) {
	for _, c := range sectionsOf(s) {
		if strings.HasPrefix(c.name, prefix) {
			_ = c.saveBlocks(func(block []byte) error {
				list = append(list, fmt.Sprintf("%s %x", c.name, block))
				return nil
			})
		}
	}
	return list
}

// Released versions read the small sections by these bytes, and a view keeps them while the state goes on.
func TestSmallSectionsKeepTheirBytes(t *testing.T) {
	s := New(1)
	s.sessions = []*session{{info: SessionInfo{ID: 1, Credential: "a"}}}
	s.servers, s.disks, s.drains = []ServerInfo{{ID: 1}}, []Disk{{Server: 1, ID: 2}}, drainList{{Server: 1}}
	s.stamps, s.events, s.topology.records = stampTable{2: 3}, EventLog{{Seq: 1}}, []TopologyRecord{{}}
	s.tlsOnly, s.keys, s.maintained.list = true, &ClusterKeys{}, []Maintained{{ID: 1}}
	s.credentials.list, s.credentials.retired = []*Credential{{Name: "a"}}, []RetiredKey{{}}
	s.credentials.exports = []exports.Line{{}}
	s.classes = s.classes.with(10, &StorageClass{ClassDef: ClassDef{Number: 10, Name: "c"}})
	s.mounts.expired.put(1, 5)
	s.steps.alloc()
	s.limits.MoveRate = 1
	s.terms.list = []term{{}}
	for slot := range uint32(blockHolds + 1) {
		s.orphans[slot] = []uint64{1}
	}
	v := s.Freeze()
	defer v.Release()
	s.sessions[0].floor, s.servers[0].Seen, s.disks[0].ID, s.drains[0].Disk, s.stamps[2], s.orphans[0][0] = 9, 9, 9, 9, 9, 9
	sum := sha256.New()
	err := v.Save(func(section string, block []byte) error {
		_, err := fmt.Fprintf(sum, "%s %x\n", section, block)
		return err
	})
	if got := fmt.Sprintf("%.12x", sum.Sum(nil)); err != nil || got != "b15ef5f6118583f0efb3a97a" {
		t.Errorf("the image has the sum %s (%v)", got, err)
	}
}
