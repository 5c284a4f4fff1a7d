package election

import (
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/net/resolve"
)

// Quorum is what a master or metalogger knows of the voters from its settings: its own number,
// where it listens for the others, and all of them. Without voters in the
// configuration it is alone.
type Quorum struct {
	ID     uint64
	Listen string
	Voters map[uint64]string
}

// QuorumOf reads a role's part in cluster.voters. section names it in errors.
func QuorumOf(f *conf.File, section string, id int, listen string) (Quorum, error) {
	voters, err := conf.ParseVoters(f.Cluster.Voters)
	if err != nil {
		return Quorum{}, daemon.Refuse(fmt.Errorf("cluster.voters: %w", err))
	}
	q := Quorum{ID: uint64(id), Listen: listen, Voters: voters}
	if len(voters) == 0 {
		q.ID = max(q.ID, 1)
		return q, nil
	}
	if q.ID == 0 {
		if q.ID, err = ownVoter(voters); err != nil {
			return q, fmt.Errorf("%w; set %s.id", err, section) // no refusal: an address or a name server may be late
		}
	}
	own, ok := voters[q.ID]
	if !ok {
		return q, daemon.Refuse(fmt.Errorf("%s.id is %d, which is not in cluster.voters %s",
			section, q.ID, strings.Join(f.Cluster.Voters, ", ")))
	}
	if q.Listen == "" {
		_, port, err := net.SplitHostPort(own)
		if err != nil {
			return q, err
		}
		q.Listen = net.JoinHostPort("", port)
	}
	return q, nil
}

// ownVoter finds the voter whose host is this one.
func ownVoter(voters map[uint64]string) (uint64, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return 0, err
	}
	here := map[string]bool{}
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok {
			here[n.IP.String()] = true
		}
	}
	var found []uint64
	for id, addr := range voters {
		host, _, _ := net.SplitHostPort(addr)
		ips, err := resolve.Host(context.Background(), host)
		if err != nil {
			continue // another host, whose name is not known here now
		}
		for _, ip := range ips {
			if here[ip] {
				found = append(found, id)
				break
			}
		}
	}
	if len(found) != 1 {
		return 0, fmt.Errorf("%d of the hosts in cluster.voters are this one, not 1", len(found))
	}
	return found[0], nil
}
