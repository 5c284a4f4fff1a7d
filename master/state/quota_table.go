package state

import (
	"fmt"
	"maps"
	"slices"
	"unsafe"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// tableQuotas is there only when there are quotas: before, older versions of varve can read the image.
const tableQuotas = "quotas"

// quotaTable is the list of quotas as a table of an image.
type quotaTable struct{ *quotas }

func (t *quotaTable) freeze() { t.list = slices.Clone(t.list) }
func (t *quotaTable) unread() {}
func (t *quotaTable) bytes() uint64 {
	return uint64(cap(t.list)) * uint64(unsafe.Sizeof(Quota{}))
}
func (t *quotaTable) setClock(*clock) {}
func (t *quotaTable) len() uint32     { return uint32(len(t.list)) }
func (t *quotaTable) setLen(uint32)   {} // load makes room for as many as it adds
func (t *quotaTable) width() int      { return len(codec.Append(nil, &Quota{})) }

func (t *quotaTable) save(dst []byte, first, n uint32) []byte {
	for i := range n {
		q := t.list[first+i]
		dst = codec.Append(dst, &q)
	}
	return dst
}

func (t *quotaTable) load(b []byte, _, n uint32) error {
	for range n {
		var q Quota
		var err error
		if b, err = codec.DecodePrefix(b, &q); err != nil {
			return err
		}
		if k := len(t.list); k > 0 && t.list[k-1].Of.compare(q.Of) >= 0 {
			return fmt.Errorf("quota %s is out of order", q.Of)
		}
		t.list = append(t.list, q)
	}
	return nil
}

// loadQuotas fills in what follows from all other tables.
func (s *State) loadQuotas(run func([]func() error) error) (err error) {
	if err := s.checkQuotas(); err != nil {
		return err
	}
	s.quotas.index()
	s.quotas.owners, err = s.sumOwners(run)
	return err
}

// checkQuotas makes sure that the directories with a quota exist.
func (s *State) checkQuotas() error {
	for i := range s.quotas.list {
		q := &s.quotas.list[i]
		if q.Of.Kind < DirQuota || q.Of.Kind > GroupQuota || q.Limits == 0 {
			return fmt.Errorf("quota %s limits nothing", q.Of)
		}
		if _, isDir := s.dirOf(inode.Ino(q.Of.ID)); q.Of.Kind == DirQuota && !isDir {
			return fmt.Errorf("quota %s is of no directory", q.Of)
		}
	}
	return nil
}

// quotas checks the quotas, and what their owners have.
func (c *checker) quotas() error {
	s := c.s
	if err := s.checkQuotas(); err != nil {
		return err
	}
	if counted := countExtraInodes(s); !maps.Equal(counted, s.extraInodes) {
		return fmt.Errorf("extra inodes are %v, counted %v", s.extraInodes, counted)
	}
	sum, err := s.sumOwners(inTurn)
	if err != nil {
		return err
	}
	if have := s.quotas.owners; !maps.Equal(sum.users, have.users) || !maps.Equal(sum.groups, have.groups) {
		return fmt.Errorf("users have %v and groups %v, counted %v and %v", have.users, have.groups, sum.users, sum.groups)
	}
	if have := s.quotas.owners.named; !sum.named.equal(have) {
		return fmt.Errorf("owners have %v in named classes, counted %v", have, sum.named)
	}
	b := quotas{list: s.quotas.list}
	b.index()
	if !maps.Equal(b.dirs, s.quotas.dirs) || b.personal != s.quotas.personal {
		return fmt.Errorf("the index of quotas does not fit its list")
	}
	return nil
}
