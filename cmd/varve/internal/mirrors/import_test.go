package mirrors

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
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

func TestOnlyYesConfirmsTheClients(t *testing.T) {
	for answer, want := range map[string]error{"y\n": nil, " Yes\n": nil, "\n": errUnchecked, "no\n": errUnchecked, "": errUnchecked} {
		if err := askAboutClients(t.Context(), strings.NewReader(answer), io.Discard); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", answer, err, want)
		}
	}
	silent, w := io.Pipe()
	defer w.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	if err := askAboutClients(ctx, silent, io.Discard); !errors.Is(err, context.Canceled) {
		t.Errorf("after Ctrl-C: %v", err)
	}
}

// A test is no command that was typed, so it stands for a script.
func TestScriptsAreToldOfEachClientOnce(t *testing.T) {
	var out strings.Builder
	im := importing{call: &call{ctx: t.Context(), out: &out}, endStatus: func() {}, showStatus: func() func() { return func() {} }}
	a, b := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	if err := im.confirmClients([]netip.Addr{a}); err != nil {
		t.Fatal(err)
	}
	im.noteClients([]netip.Addr{a})
	im.noteClients([]netip.Addr{a, b})
	for text, want := range map[string]int{"Linux 5.2": 2, a.String(): 1, b.String(): 1, "[y/N]": 0} {
		if strings.Count(out.String(), text) != want {
			t.Errorf("want %q %d times in\n%s", text, want, &out)
		}
	}
}
