package master

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// isHandler reports whether a function is a method of the loop that is called ask..., or whose comment says
// "NAME answers wire.X".
func isHandler(f *ast.FuncDecl) bool {
	name := f.Name.Name
	return f.Recv != nil && types.ExprString(f.Recv.List[0].Type) == "*loop" &&
		(regexp.MustCompile(`^ask[A-Z]`).MatchString(name) || strings.HasPrefix(f.Doc.Text(), name+" answers wire."))
}

func TestEveryHandlerHasARow(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	inTable := map[string]bool{}
	var handlers []string
	for _, path := range slices.DeleteFunc(paths, func(p string) bool { return strings.HasSuffix(p, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.Ident:
				inTable[n.Name] = inTable[n.Name] || path == "requests.go"
			case *ast.FuncDecl:
				if isHandler(n) {
					handlers = append(handlers, n.Name.Name)
				}
			}
			return true
		})
	}
	if len(handlers) < len(requests) {
		t.Fatalf("found only %d handlers: %v", len(handlers), handlers)
	}
	for _, name := range handlers {
		if !inTable[name] {
			t.Errorf("handler %s has no row in requests.go", name)
		}
	}
}

func TestRowsFitTheirHandlers(t *testing.T) {
	for kind, r := range requests {
		if h := r.handler; h.message != nil && h.message().Kind() != kind {
			t.Errorf("the row of kind %#x has a handler of %T", uint16(kind), h.message())
		}
		if r.handler.message == nil && r.handler.direct == nil || r.allow&forward != 0 {
			t.Errorf("the row of kind %#x is that of a question", uint16(kind))
		}
	}
	for what, r := range questions {
		if r.handler.message != nil || r.handler.serve == nil || r.allow&(chunkservers|noSession) != 0 {
			t.Errorf("the row of %q is that of a message", what)
		}
	}
}

// everyRequest makes an empty request for each row that a test selects.
func everyRequest(selected func(*row) bool) (list []wire.Message) {
	for _, kind := range slices.Sorted(maps.Keys(requests)) {
		if r := requests[kind]; r.handler.message != nil && selected(r) {
			list = append(list, r.handler.message())
		}
	}
	for _, what := range slices.Sorted(maps.Keys(questions)) {
		if selected(questions[what]) {
			list = append(list, &wire.Admin{What: what})
		}
	}
	return list
}

func TestGateIsClosedToOtherRoles(t *testing.T) {
	t.Parallel()
	m := startMaster(t, testConfig(t, t.TempDir()))
	tool, err := link.Dial(t.Context(), "tcp", m.ClientAddr().String(),
		link.Config{Key: testKey, Role: wire.RoleAdmin, Want: wire.RoleMaster}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer tool.Close()
	for role, conn := range map[allow]*link.Conn{mounts: newMount(t, m).conn, tools: tool, chunkservers: newChunkd(t, m, 1).conn} {
		closed := append(everyRequest(func(r *row) bool { return r.allow&role == 0 }), &wire.Admin{What: "nothing"}, &wire.Lead{})
		for _, req := range closed {
			if err := conn.Call(context.Background(), req, nil, nil); status.CodeOf(err) != status.Unsupported {
				t.Errorf("role %d asks %T%+v: %v", role, req, req, err)
			}
		}
	}
}

func TestReadOnlyMountChangesNothing(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	writer := newMount(t, m)
	file := writer.mkfile(inode.Root, "f")
	ro := dialMount(t, m)
	ro.must(&wire.SessionOpen{Host: "host", Mount: "/mnt", ReadOnly: true}, &ro.session)
	index := func() (n uint64) {
		onLoop(m, func(l *loop) { n = l.index })
		return n
	}
	writer.mkfile(inode.Root, "g") // behind the entries that begin the session
	before := index()
	for _, req := range everyRequest(func(r *row) bool { return r.allow&(mounts|readOnly) == mounts }) {
		if acquire, ok := req.(*wire.Acquire); ok {
			acquire.Ino, acquire.Rights = file.Ino, inode.R|inode.W
		}
		ro.fails(req, status.ReadOnly)
	}
	args, _ := json.Marshal(wire.InoArgs{Ino: uint64(file.Ino)})
	for what, r := range questions {
		if r.allow&(mounts|readOnly) == mounts|readOnly {
			if err := ro.call(&wire.Admin{What: what, Args: args}, &wire.AdminReply{}); status.CodeOf(err) == status.ReadOnly {
				t.Errorf("%s: %v", what, err)
			}
		}
	}
	if after := index(); after != before {
		t.Errorf("the changelog went from entry %d to %d", before, after)
	}
	dir := writer.mkdir(inode.Root, "d")
	writer.must(&wire.SessionClose{}, nil)
	if got := ro.acquire(file.Ino, inode.R) | ro.acquire(dir.Ino, inode.R|inode.D|inode.W); got&inode.W != 0 {
		t.Errorf("a read-only mount holds %v", got)
	}
}

// The master decides, so that users of the library are held to it as well as those of a FUSE mount.
func TestQuotasOfOthersAreHidden(t *testing.T) {
	mt := newMount(t, startMaster(t, testConfig(t, t.TempDir())))
	user := &wire.Asker{Uid: 7, Gid: 8, Groups: []uint32{9}}
	for _, c := range []struct {
		args wire.QuotaArgs
		want status.Code
	}{
		{wire.QuotaArgs{Of: wire.QuotaOfUser, ID: 7, User: user}, status.OK},
		{wire.QuotaArgs{Of: wire.QuotaOfUser, ID: 8, User: user}, status.Perm},
		{wire.QuotaArgs{Of: wire.QuotaOfGroup, ID: 9, User: user}, status.OK},
		{wire.QuotaArgs{Of: wire.QuotaOfGroup, ID: 7, User: user}, status.Perm},
		{wire.QuotaArgs{Of: wire.QuotaOfUser, ID: 8, User: &wire.Asker{}}, status.OK},
	} {
		args, _ := json.Marshal(c.args)
		if err := mt.call(&wire.Admin{What: wire.AskGetQuota, Args: args}, &wire.AdminReply{}); status.CodeOf(err) != c.want {
			t.Errorf("%s: %v, want %v", args, err, c.want)
		}
	}
}
