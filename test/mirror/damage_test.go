package mirror

import (
	"context"
	"os"
	"testing"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

func TestSyncFetchesWhatTheTargetHasLost(t *testing.T) {
	t.Parallel()
	ctx, from, to := t.Context(), newSite(t).mkdir(t, "p"), newSite(t).mkdir(t, "p")
	to.cluster.SetGoal(to.Ino, 1)
	to.cluster.KillServer(1)
	to.cluster.KillServer(2)
	to.cluster.AwaitServers(1)
	lost := to.cluster.Servers[0].Addr
	text, err := os.ReadFile(from.cluster.AddCredential(t, wire.CredentialArgs{Name: "b", Path: new("/p"), Mirror: true}))
	check(t, err, os.WriteFile(from.path+"/f", block(1), 0o644), receive.Set(ctx, from.Dir, wire.MirrorSettings{}),
		receive.Set(ctx, to.Dir, wire.MirrorSettings{Credential: string(text), Source: "a", Every: 3600}))
	target, err1 := receive.Claim(ctx, to.Dir, false)
	tool, err2 := to.cluster.Admin()
	check(t, err1, err2)
	defer tool.Close()
	site := &pull.Site{Client: to.Client, Tool: func(context.Context) (*admin.Client, error) { return to.cluster.Admin() }}
	sync := func() error { return (&pull.Round{Site: site, Target: target}).Sync(ctx, func(pull.Result) {}) }
	check(t, sync())

	to.cluster.KillServer(0)
	rig.Eventually(t, "a sync reports the file", func() bool { return sync() != nil })
	to.cluster.StartServer(1)
	to.cluster.StartServer(2)
	to.cluster.AwaitServers(2)
	_, err = tool.ForgetServer(ctx, lost, true)
	check(t, err)
	rig.Eventually(t, "a sync fetches it", func() bool { return sync() == nil })
	equal(t, to.path, describe(t, from.path))
}
