package admin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/varvefs/varve/internal/security/auth"
)

// attemptDelay is the head start of each master, as in RFC 8305. A host that is off does not even refuse.
const attemptDelay = 250 * time.Millisecond

// attempt is the outcome of dialling one master.
type attempt struct {
	c   *Client
	err error
}

// dialRound tries all masters once, also those it hears of on the way. It
// returns the leader, or else the first one that answers.
func dialRound(ctx context.Context, masters *[]string, keys *auth.Keyring) (first *Client, leads bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	ended, running := make(chan attempt), 0
	defer func() {
		for cancel(); running > 0; running-- {
			if a := <-ended; a.c != nil {
				a.c.Close()
			}
		}
	}()
	var errs []error
	for next := 0; !leads && (next < len(*masters) || running > 0); {
		if next < len(*masters) {
			addr := (*masters)[next]
			next, running = next+1, running+1
			go func() {
				c, err := dialOne(ctx, addr, keys)
				ended <- attempt{c, err}
			}()
		}
		select {
		case <-time.After(attemptDelay):
		case a := <-ended:
			if running--; a.err != nil {
				errs = append(errs, a.err)
				continue
			}
			*masters = withCandidates(*masters, a.c.who.Masters)
			if leads = a.c.who.Leads; leads || first == nil {
				first, a.c = a.c, first
			}
			if a.c != nil {
				a.c.Close()
			}
		}
	}
	if first == nil {
		return nil, false, errors.Join(errs...)
	}
	return first, leads, nil
}

func withCandidates(masters, heard []string) []string {
	for _, addr := range heard {
		if !slices.Contains(masters, addr) && len(masters) < maxCandidates {
			masters = append(masters, addr)
		}
	}
	return masters
}
