package client

import (
	"testing"

	"github.com/varvefs/varve/wire"
)

// A chmod that this mount has not seen stands for that of another one while W was lost.
func TestAsyncChownKeepsUnseenMode(t *testing.T) {
	a := startCluster(t, 1, false).lazy()
	d := alone(t, a, "d")
	f := fresh(t, a, d, "f")
	succeed(t, f.Sync(bg, false))
	succeed(t, a.ses.Do(bg, &wire.SetAttr{Ino: f.Ino(), Valid: wire.SetMode, Mode: 0o4750}, &wire.AttrReply{}, nil))
	_, err := f.SetAttr(bg, wire.SetAttr{Valid: wire.SetUid, Uid: 7})
	succeed(t, err, f.Sync(bg, false))
	if got := atMaster(t, a, d, "f").Attr; got.Mode != 0o750 || got.Uid != 7 {
		t.Errorf("mode %o, owner %d", got.Mode, got.Uid)
	}
}

// Likewise if the change takes suid away.
func TestClearingSuidKeepsUnseenMode(t *testing.T) {
	a := startCluster(t, 1, false).lazy()
	d := alone(t, a, "d")
	for name, change := range map[string]func(*File) error{
		"write": func(f *File) error { _, err := f.WriteAt(bg, []byte("x"), 0, WriteFlags{Kill: true}); return err },
		"chown": func(f *File) error { _, err := f.SetAttr(bg, wire.SetAttr{Valid: wire.SetUid, Uid: 7}); return err },
	} {
		f := fresh(t, a, d, name)
		_, err := f.SetAttr(bg, wire.SetAttr{Valid: wire.SetMode, Mode: 0o4777})
		succeed(t, err, f.Sync(bg, false))
		succeed(t, a.ses.Do(bg, &wire.SetAttr{Ino: f.Ino(), Valid: wire.SetMode, Mode: 0o4700}, &wire.AttrReply{}, nil))
		succeed(t, change(f), f.Sync(bg, false))
		if got := atMaster(t, a, d, name).Attr; got.Mode != 0o700 {
			t.Errorf("%s: mode %o", name, got.Mode)
		}
	}
}
