package auth

import (
	"reflect"
	"testing"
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
