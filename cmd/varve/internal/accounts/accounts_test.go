package accounts

import "testing"

func TestRoot(t *testing.T) {
	Prefetch(Users, []uint32{0}, func(id *uint32) uint32 { return *id })
	for _, name := range []string{"root", "0"} {
		if id, err := UserID(name); err != nil || id != 0 {
			t.Errorf("%s is user %d: %v", name, id, err)
		}
	}
	if user, group := UserName(0), GroupName(0); user != "root" || group != "root" {
		t.Errorf("0 is user %s and group %s", user, group)
	}
}
