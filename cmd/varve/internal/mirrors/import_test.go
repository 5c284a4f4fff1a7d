package mirrors

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/moosefs/transfer"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

func TestMain(m *testing.M) { rig.Main(m) }

// Its own promotion takes the mirror from a command, as that of another does.
func TestImportThatFailsAfterThePromotion(t *testing.T) {
	ctx, cluster := t.Context(), rig.Start(t, rig.Options{LocalMaster: true, LocalServers: true})
	dir := mirror.Dir{Client: cluster.Client(t), Ino: inode.Root}
	if err := receive.Set(ctx, dir, wire.MirrorSettings{}); err != nil {
		t.Fatal(err)
	}
	target, err := receive.Claim(ctx, dir, false)
	if err == nil {
		err = target.Promote(ctx, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	im, cause := importing{call: &call{ctx: ctx}}, errors.New("the cause")
	for want, cause := range map[string]error{
		"called the import off":                    cause,
		"the cause\nthe directory may be writable": fmt.Errorf("%w: %w", transfer.ErrEnding, cause),
	} {
		if err := im.failedPass(target, cause); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
