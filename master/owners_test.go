package master

import (
	"reflect"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestMappingAtTheMaster: a mount that checks nothing itself gets no more than the users of its rule could.
func TestMappingAtTheMaster(t *testing.T) {
	t.Parallel()
	m := startMaster(t, testConfig(t, t.TempDir()))
	server := newChunkd(t, m, 1)
	holder := newMount(t, m).keepAlive()
	put := func(dir inode.Ino, name string, kind inode.Kind, mode, uid uint32) inode.Ino {
		var r wire.EntryReply
		file := kind == inode.File
		holder.must(&wire.Make{Parent: dir, Name: name, What: kind, Mode: mode, Uid: uid, Open: file, Lease: file}, &r)
		if file {
			loc := r.Chunks[0]
			server.wrote(loc, "x")
			ended := []wire.LeaseEnd{{Chunk: loc.Chunk, Version: loc.Version, Written: true}}
			files := []wire.CommitFile{{Ino: r.Attr.Ino, Size: 1, Ended: ended}}
			holder.must(&wire.Commit{Files: files}, &wire.CommitReply{})
		}
		return r.Attr.Ino
	}
	top := put(inode.Root, "top", inode.Dir, 0o755, 0)
	shared, private := put(top, "shared", inode.Dir, 0o777, 0), put(top, "private", inode.Dir, 0o700, 0)
	public, secret := put(top, "public", inode.File, 0o644, 0), put(top, "secret", inode.File, 0o600, 0)
	hidden, others := put(private, "hidden", inode.File, 0o666, 0), put(top, "others", inode.File, 0o600, 7)
	for _, name := range []string{"user.x", "trusted.x"} {
		holder.must(&wire.SetXattr{Ino: public, Name: name, Value: []byte("x")}, nil)
		holder.must(&wire.SetXattr{Ino: secret, Name: name, Value: []byte("x")}, nil)
	}
	for _, who := range []string{wire.MapRoot, wire.MapAll} {
		mapping := &wire.Mapping{Who: who, Uid: 500, Gid: 50}
		mt := newConfined(t, m, addCredential(t, m, wire.CredentialArgs{Name: who, Path: new("/top"), Mapping: mapping}))
		var own wire.EntryReply
		mt.keepAlive().must(&wire.Make{Parent: shared, Name: who, What: inode.File, Uid: 500, Gid: 50, Open: true}, &own)
		mine := own.Attr.Ino
		for req, want := range map[wire.Message]status.Code{
			&wire.Make{Parent: top, Name: "f", What: inode.File, Uid: 500, Gid: 50}:       status.Access,
			&wire.Make{Parent: shared, Name: "f", What: inode.File, Gid: 50}:              status.Perm,
			&wire.Make{Parent: shared, Name: "f", What: inode.CharDev, Uid: 500, Gid: 50}: status.Perm,
			&wire.SetAttr{Ino: mine, Valid: wire.SetUid}:                                  status.Perm,
			&wire.SetAttr{Ino: mine, Valid: wire.SetCtime}:                                status.Perm,
			&wire.SetAttr{Ino: public, Valid: wire.SetMode, Mode: 0o4755}:                 status.Perm,
			&wire.SetXattr{Ino: mine, Name: inode.XattrCaps}:                              status.Perm,
			&wire.Remove{Parent: top, Name: "public"}:                                     status.Access,
			&wire.Link{Ino: hidden, Parent: shared, Name: "f"}:                            status.Access,
			&wire.Lookup{Parent: private, Name: "hidden"}:                                 status.Access,
			&wire.ReadDir{Ino: private}:                                                   status.Access,
			&wire.GetAttr{Ino: hidden}:                                                    status.Access,
			&wire.Layout{Ino: hidden, Count: 1}:                                           status.Access,
			&wire.Layout{Ino: secret, Count: 1}:                                           status.Access,
			&wire.GetXattr{Ino: secret, Name: "user.x"}:                                   status.Access,
			&wire.GetXattr{Ino: public, Name: "trusted.x"}:                                status.NoAttr,
			&wire.Acquire{Ino: public, Rights: inode.W}:                                   status.Access,
			&wire.Acquire{Ino: hidden, Rights: inode.W}:                                   status.Access,
		} {
			mt.fails(req, want)
		}
		for name, want := range map[string]bool{"public": true, "secret": false, "others": who == wire.MapRoot} {
			if got := len(mt.lookup(top, name).Chunks) > 0; got != want {
				t.Errorf("mapping %s: a token for %s: %v", who, name, got)
			}
		}
		for ino, want := range map[inode.Ino][]wire.ListedXattr{public: {{Name: "user.x", Value: []byte("x")}}, secret: nil} {
			var list wire.BytesReply
			if mt.must(&wire.ListXattr{Ino: ino}, &list); !reflect.DeepEqual(list.Xattrs, want) {
				t.Errorf("mapping %s: the list of inode %d has the values %v", who, ino, list.Xattrs)
			}
		}
		err := mt.call(&wire.Layout{Ino: others, Count: 1}, &wire.LayoutReply{})
		if (err == nil) != (who == wire.MapRoot) {
			t.Errorf("mapping %s: the chunks of another user: %v", who, err)
		}
		if mt.acquire(top, inode.R|inode.D|inode.W)&inode.W != 0 {
			t.Errorf("mapping %s: W on root's directory", who)
		}
		suidRoot := wire.CommitFile{Ino: mine, Size: 3, Sets: wire.SetUid | wire.SetMode, Mode: 0o4755}
		mt.must(&wire.Commit{Files: []wire.CommitFile{suidRoot}}, &wire.CommitReply{})
		if a := holder.getattr(mine).Attr; a.Uid != 500 || a.Mode != 0 || a.Size != 3 {
			t.Errorf("mapping %s: after a commit that gives it to root: %+v", who, a)
		}
		args := `{"ino":` + public.String() + `,"goal":3}` // it names nobody, which would be root
		_ = mt.call(&wire.Admin{What: wire.AskSetGoal, Args: []byte(args)}, &wire.AdminReply{})
		if holder.getattr(public).Attr.Goal == 3 {
			t.Errorf("mapping %s: a tool has set the goal of root's file", who)
		}
	}
}

// TestRuleChangeWaitsForW: a new rule is logged when the mounts have given back W, or when their time is over.
func TestRuleChangeWaitsForW(t *testing.T) {
	t.Parallel()
	for answers, limit := range map[bool]time.Duration{true: time.Minute, false: 300 * time.Millisecond} {
		cfg := testConfig(t, t.TempDir())
		cfg.RecallLimit = limit
		m, _, dirs := withDirs(t, cfg)
		mt := newConfined(t, m, addCredential(t, m, wire.CredentialArgs{Name: "a", Path: new("/a")})).keepAlive()
		var made wire.EntryReply
		mt.must(&wire.Make{Parent: dirs["/a"], Name: "f", What: inode.File, Open: true}, &made)
		mt.set(func() { mt.hold = true })
		done := make(chan error, 1)
		go func() {
			_, err := m.Ask(t.Context(), wire.AskChangeCredential, []byte(`{"name":"a","read_only":true}`))
			done <- err
		}()
		if answers {
			eventually(t, "W is revoked", func() bool { return mt.recalled(made.Attr.Ino) > 0 })
			mt.must(&wire.Commit{Files: []wire.CommitFile{{Ino: made.Attr.Ino, Size: 1}}}, &wire.CommitReply{})
			waits(t, "the change", done)
			mt.letGo()
		}
		comes(t, "the change", done)
	}
}
