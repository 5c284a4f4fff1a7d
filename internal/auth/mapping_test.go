package auth

import (
	"reflect"
	"testing"

	"github.com/varvefs/varve/inode"
)

func TestMap(t *testing.T) {
	u := User{500, 50}
	for _, c := range []struct {
		rule     *Rule
		from, to User
		mapped   bool
	}{
		{nil, User{}, User{}, false},
		{&Rule{}, User{}, User{}, false},
		{&Rule{MapRoot: &u}, User{0, 7}, u, true},
		{&Rule{MapRoot: &u}, User{7, 8}, User{7, 8}, false},
		{&Rule{MapRoot: &u}, User{7, 0}, User{7, 50}, false},
		{&Rule{MapAll: &u}, User{7, 8}, u, true},
		{&Rule{MapAll: &u}, User{}, u, true},
	} {
		if to, mapped := c.rule.Map(c.from.Uid, c.from.Gid); to != c.to || mapped != c.mapped {
			t.Errorf("%+v maps %v to %v, %v", c.rule, c.from, to, mapped)
		}
	}
	for _, rule := range []*Rule{nil, {}, {MapRoot: &User{}}, {MapAll: &User{}}} {
		if _, limited := rule.Bound(); limited {
			t.Errorf("%+v limits root", rule)
		}
	}
}

// TestTowards: what narrows holds at once, what widens only when the master has it.
func TestTowards(t *testing.T) {
	a, b := &User{500, 50}, &User{600, 60}
	for _, c := range []struct{ old, next, want Rule }{
		{Rule{}, Rule{ReadOnly: true}, Rule{ReadOnly: true}},
		{Rule{ReadOnly: true}, Rule{}, Rule{ReadOnly: true}},
		{Rule{}, Rule{MapRoot: a}, Rule{MapRoot: a}},
		{Rule{MapRoot: a}, Rule{MapAll: b}, Rule{MapAll: b}},
		{Rule{MapRoot: a}, Rule{MapRoot: &User{600, 0}}, Rule{MapRoot: a}},
		{Rule{MapRoot: a}, Rule{}, Rule{MapRoot: a}},
		{Rule{MapAll: a}, Rule{MapAll: b}, Rule{MapAll: a, ReadOnly: true}},
		{Rule{MapAll: a}, Rule{MapRoot: a}, Rule{MapAll: a}},
	} {
		if got := c.old.Towards(&c.next); !reflect.DeepEqual(*got, c.want) {
			t.Errorf("from %+v to %+v: %+v", c.old, c.next, got)
		}
	}
}

// An export may map root to one user, and all others to another. Both are within its bound, and are mapped only once.
func TestTwoMappedUsers(t *testing.T) {
	root, others := User{5, 6}, User{7, 0}
	r := &Rule{MapRoot: &root, MapAll: &others}
	bound, limited := r.Bound()
	for uid, want := range map[uint32]User{0: root, 1000: others} {
		as, _ := r.Map(uid, uid)
		again, _ := r.Remap(as.Uid, as.Gid)
		dir, made := bound.Unborn(), inode.Attr{Kind: inode.File, Uid: as.Uid, Gid: as.Gid}
		if err := bound.MayMake(&dir, &made); as != want || again != want || !limited || err != nil {
			t.Errorf("%d counts as %v, then as %v: %v", uid, as, again, err)
		}
	}
}
