package systemd

import "testing"

// TestHosts checks what the other tests take for granted: a reboot keeps what was written, a power cut only what was
// synced, and the hosts have a route to each other and no other one.
func TestHosts(t *testing.T) {
	s := NewSite(t)
	a, b := s.Add("a", "10.77.0.1", Ifupdown), s.Add("b", "10.77.0.2", Networkd)
	a.Boot()
	b.Boot()
	for _, h := range s.Hosts {
		h.Run(`[ "$(ip -4 route | cut -d' ' -f1)" = 10.77.0.0/24 ]; echo kept > written`)
		h.Reboot()
		h.Run("grep kept written; echo kept > synced; sync synced .; echo lost > unsynced")
		h.Cut()
		h.Boot()
		h.Run("grep kept synced; [ ! -s unsynced ]")
	}
	a.Run(`[ "$(ssh 10.77.0.2 hostname)" = b ]`)
}
