package session

import (
	"testing"

	"github.com/varvefs/varve/status"
)

// One master with another key does not keep a mount from the others.
func TestTryEach(t *testing.T) {
	answers := map[string]error{
		"leader": nil, "standby": status.Again, "down": status.Closed, "other": status.BadKey, "refuses": status.Access,
	}
	for _, c := range []struct {
		masters []string
		want    status.Code
	}{
		{[]string{"other", "leader"}, status.OK},
		{[]string{"other", "standby"}, status.Again},
		{[]string{"down", "other"}, status.BadKey},
		{[]string{"other", "down"}, status.BadKey},
		{[]string{"other", "refuses", "leader"}, status.Access},
	} {
		err := tryEach(c.masters, func(addr string) (named []string, _ error) {
			if addr != "down" && addr != "other" {
				named = []string{addr}
			}
			return named, answers[addr]
		})
		if status.CodeOf(err) != c.want {
			t.Errorf("%v: %v", c.masters, err)
		}
	}
}
