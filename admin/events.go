package admin

import (
	"context"
	"os"
	"sync"

	"github.com/varvefs/varve/internal/security/account"
	"github.com/varvefs/varve/wire"
)

// Events lists a part of the log of events. It needs no leader.
func (c *Client) Events(ctx context.Context, args wire.EventsArgs) (*wire.EventList, error) {
	return ask[wire.EventList](ctx, c.put, wire.AskEvents, args)
}

// caller names the user and the host of this process, for the log of events. Under sudo it is the user who has called
// that. The environment comes first, since a directory service may be slow.
var caller = sync.OnceValue(func() string {
	user := os.Getenv("USER")
	if sudo := os.Getenv("SUDO_USER"); sudo != "" && os.Getuid() == 0 {
		user = sudo
	}
	if user == "" {
		user = account.Users().Name(uint32(os.Getuid()))
	}
	if host, err := os.Hostname(); err == nil {
		user += "@" + host
	}
	return user[:min(len(user), maxCaller)]
})

// maxCaller is less than what wire.Admin takes.
const maxCaller = 200
