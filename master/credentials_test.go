package master

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// order gives an order as a tool with the cluster key.
func order[Args any](t *testing.T, m *Master, what string, args Args) {
	t.Helper()
	text, err := json.Marshal(args)
	if err == nil {
		_, err = m.Ask(t.Context(), what, text)
	}
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// addCredential makes a credential with a new key.
func addCredential(t *testing.T, m *Master, args wire.CredentialArgs) *auth.PrivateKey {
	t.Helper()
	key := auth.NewKey()
	args.Key = key.Public().String()
	order(t, m, wire.AskAddCredential, args)
	return &key
}

// dialConfined connects with a credential, without a session.
func dialConfined(t *testing.T, m *Master, key *auth.PrivateKey) *mount {
	t.Helper()
	mt := &mount{t: t, open: map[inode.Ino]bool{}}
	conn, err := link.Dial(t.Context(), "tcp", m.ClientAddr().String(), link.Config{
		Credential: key, Pin: auth.ServerKey(testKey).Public(), Role: wire.RoleMount, Want: wire.RoleMaster,
	}, link.HandlerFunc(mt.serve))
	if err != nil {
		t.Fatal(err)
	}
	mt.conn = conn
	t.Cleanup(conn.Close)
	return mt
}

// newConfined connects with a credential and opens a session at its root.
func newConfined(t *testing.T, m *Master, key *auth.PrivateKey) *mount {
	t.Helper()
	mt := dialConfined(t, m, key)
	mt.must(&wire.SessionOpen{Host: "host", Mount: "/mnt"}, &mt.session)
	return mt
}

// withDirs starts a master that has /a/b and /ab, and returns their inodes by path.
func withDirs(t *testing.T, cfg Config) (*Master, *mount, map[string]inode.Ino) {
	t.Helper()
	m := startMaster(t, cfg)
	holder := newMount(t, m).keepAlive()
	dirs := map[string]inode.Ino{"": inode.Root}
	for _, d := range [][2]string{{"", "a"}, {"/a", "b"}, {"", "ab"}} {
		dirs[d[0]+"/"+d[1]] = holder.mkdir(dirs[d[0]], d[1]).Ino
	}
	return m, holder, dirs
}

// A session's root is at or below that of the rule. Of a path outside nobody learns whether it exists.
func TestConfinedSessionOpen(t *testing.T) {
	t.Parallel()
	m, _, dirs := withDirs(t, testConfig(t, t.TempDir()))
	key := addCredential(t, m, wire.CredentialArgs{Name: "a", Path: new("/a"), ReadOnly: new(true)})
	for _, c := range []struct {
		open wire.SessionOpen
		root inode.Ino
		err  error
	}{
		{wire.SessionOpen{}, dirs["/a"], nil},
		{wire.SessionOpen{Path: "/"}, dirs["/a"], nil},
		{wire.SessionOpen{Path: "/a/b/"}, dirs["/a/b"], nil},
		{wire.SessionOpen{Path: "/renamed", Root: dirs["/a/b"]}, dirs["/a/b"], nil},
		{wire.SessionOpen{Path: "/a/none"}, 0, status.NotFound},
		{wire.SessionOpen{Path: "/ab"}, 0, status.Access},
		{wire.SessionOpen{Path: "/none"}, 0, status.Access},
		{wire.SessionOpen{Path: "/a/../ab"}, 0, status.Access},
		{wire.SessionOpen{Root: dirs["/ab"]}, 0, status.LockedOut},
	} {
		mt := dialConfined(t, m, key)
		if err := mt.call(&c.open, &mt.session); !errors.Is(err, c.err) || mt.session.Root != c.root {
			t.Errorf("%+v: root %d, %v", c.open, mt.session.Root, err)
		}
	}
	mt := newConfined(t, m, key)
	err := mt.call(&wire.Make{Once: wire.Once{Seq: 1}, Parent: dirs["/a"], Name: "d", What: inode.Dir}, nil)
	if r := mt.session.Rule; r == nil || !r.ReadOnly || r.Root != dirs["/a"] || !errors.Is(err, status.ReadOnly) {
		t.Errorf("under the rule %+v a mkdir gives %v", r, err)
	}
	for _, req := range []wire.Message{&wire.Who{}, &wire.SessionOpen{}} {
		if err := dialConfined(t, m, new(auth.NewKey())).call(req, nil); !errors.Is(err, status.LockedOut) {
			t.Errorf("%T with an unknown key: %v", req, err)
		}
	}
}

// Only its own credential takes a session up, and the changelog says where its root is.
func TestConfinedTakeUp(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	m, holder, dirs := withDirs(t, cfg)
	key := addCredential(t, m, wire.CredentialArgs{Name: "a", Path: new("/a"), ReadOnly: new(true)})
	other := addCredential(t, m, wire.CredentialArgs{Name: "other", Path: new("/")})
	own := newConfined(t, m, key).session.Session
	_ = m.Close()
	m = startMaster(t, cfg)
	for who, c := range map[string]struct {
		mt      *mount
		session uint64
	}{
		"another credential":             {dialConfined(t, m, other), own},
		"the cluster key":                {dialMount(t, m), own},
		"a credential, of a key holder,": {dialConfined(t, m, other), holder.session.Session},
	} {
		if err := c.mt.call(&wire.SessionOpen{Session: c.session}, nil); !errors.Is(err, status.Perm) {
			t.Errorf("%s takes the session up: %v", who, err)
		}
	}
	mt := dialConfined(t, m, key)
	mt.must(&wire.SessionOpen{Session: own, Path: "/ab"}, &mt.session)
	err := mt.call(&wire.Make{Once: wire.Once{Seq: 1}, Parent: dirs["/a"], Name: "d", What: inode.Dir}, nil)
	if mt.session.Root != dirs["/a"] || !errors.Is(err, status.ReadOnly) {
		t.Errorf("the root is %d, and a mkdir gives %v", mt.session.Root, err)
	}
	order(t, m, wire.AskRevokeCredential, wire.CredentialArgs{Name: "a"})
	<-mt.conn.Done()
	if err := dialConfined(t, m, key).call(&wire.SessionOpen{Session: own}, nil); !errors.Is(err, status.LockedOut) {
		t.Errorf("after the revocation: %v", err)
	}
}

func TestCredentialWithoutDirectoryIsAProblem(t *testing.T) {
	x := newTwoSides(t, nil)
	dir := x.keyed.mkdir(inode.Root, "d").Ino
	h := newHolder(t, x.m, "/d", wire.CredentialArgs{})
	reported := func() bool {
		return slices.ContainsFunc(x.m.Status().Problems, func(p string) bool { return strings.Contains(p, h.name+" was removed") })
	}
	x.keyed.must(&wire.Remove{Parent: inode.Root, Name: "d", Dir: true, Ino: dir}, nil)
	x.keyed.mkdir(inode.Root, "d")
	eventually(t, "it is a problem", reported)
	newTool(t, x.m).must(wire.AskChangeCredential, wire.CredentialArgs{Name: h.name, Path: new("/d")}, &wire.CredentialReply{})
	eventually(t, "it is mended", func() bool { return !reported() })
}
