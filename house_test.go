// Package varve is only the root of the module: its tests hold the rules of the
// house. The table of rooms below is the architecture; a package that is not in
// it, or an import that it does not allow, fails.
package varve

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/varvefs/varve/"

// The size ratchet: no file or function may be larger, unless listed.
const (
	maxFileLines = 800
	maxFuncLines = 80
)

// rooms maps a package to what it may import of ours. "x/..." is a room with
// all its inner rooms; a room may always import its own inner rooms.
var rooms = map[string][]string{
	"chunk": {}, "status": {}, "codec": {}, "conf": {}, "buffer": {}, "owner": {}, "memory": {}, "clock": {},
	"inode":                        {"status"},
	losslessJSON:                   {},
	"internal/security/account":    {},
	"internal/net/resolve":         {},
	"internal/chunkd/blockcache":   {},
	"internal/chunkd/ssdcache":     {"chunk", "engine", "internal/chunkd/blockcache"},
	"internal/daemon/bounded":      {},
	durableNames:                   {},
	"internal/security/credential": {"conf", "internal/daemon/bounded"},
	exportLines:                    {"inode", "codec"},
	"internal/security/keyfile":    {"conf", "internal/daemon/bounded"},
	keysAndRules:                   {"inode", "status", "codec"},
	"internal/daemon/datadir":      {"internal/security/account"},
	"wire":                         {"chunk", "inode", "status", "codec"},
	"engine":                       {"buffer"},
	"link":                         {"chunk", "status", "wire", "buffer", "internal/net/resolve"},
	"vip":                          {"clock"},
	"elect":                        {},
	"elect/runner":                 {"elect", "master/journal"},
	"gossip":                       {"internal/net/resolve"},
	"guard":                        {},
	"handover":                     {},
	"segment":                      {"chunk", "status", "codec", "engine/...", "internal/chunkd/blockcache", "internal/chunkd/ssdcache", "internal/chunkd/wal"},
	"internal/chunkd/ssd":          {"engine/...", "segment", "internal/chunkd/ssdcache", "internal/chunkd/wal", "internal/units"},
	"internal/chunkd/wal":          {"chunk", "engine", "engine/raw"},
	"master/offheap":               {},
	"master/state":                 {"chunk", "inode", "status", "codec", "master/offheap", "internal/security/access", "internal/data/class", "internal/data/stripe", "internal/mount/statino"},
	"master/journal":               {"chunk", "status", "codec", "engine/...", "owner", "clock"},
	"master/image":                 {"chunk", "inode", "status", "codec", "owner", "master/state"},
	"master/placement":             {"chunk", "status", "master/offheap", "internal/data/class"},
	"master/locks":                 {"inode", "status", "internal/lockset"},
	"master/caps":                  {"inode", "wire", "master/internal/contention"},
	"master/reconcile":             {"chunk", "inode", "status", "wire", "master/state", "internal/data/class"},
	"master/helm":                  {"master/journal"},
	"master/past":                  {},
	"master/voters":                {"status", "wire", "link", "master/journal", "internal/digest"},
	"master/metalog":               {"wire", "master/image", "master/journal", "master/voters", "internal/digest", "internal/daemon/watchdog"},
	"chunkd":                       {"buffer", "chunk", "inode", "status", "wire", "link", "engine/...", "segment", "internal/chunkd/blockcache", "internal/chunkd/ssd", "internal/chunkd/wal", "handover", "clock", "internal/sched/fair", "internal/daemon/datadir", "internal/units", "internal/net/backoff", "internal/net/health", "internal/net/routes", "internal/chunkd/replica", "internal/chunkd/recode", "internal/chunkd/changes", "internal/data/class", "internal/data/topology"},
	"master":                       {"chunk", "inode", "status", "codec", "wire", "link", "owner", "memory", "master/...", "internal/lockset", "internal/sched/series", "internal/digest", "internal/daemon/watchdog", "internal/units", "internal/net/health", "internal/net/routes", "internal/data/class", "internal/security/access", "internal/mount/statino"},
	"client/caller":                {"status"},
	"client/caps":                  {"inode"},
	"client/session":               {"inode", "status", "wire", "link", "clock", "client/caller", "internal/lockset", "internal/mount/memtable", "client/internal/saved", "internal/mount/reconnect", "internal/net/resolve", "internal/net/backoff"},
	"client": {
		"chunk", "inode", "status", "codec", "wire", "link", "buffer", "engine", "handover", "clock",
		"internal/net/health", "internal/net/routes", "internal/data/class", "internal/mount/layout", "internal/security/credential", "internal/security/permit",
		"internal/security/keyfile", "internal/mount/memtable", "internal/daemon/procstatus", "internal/mount/reconnect", "internal/mount/fileproto",
		"internal/mount/dircache", "internal/mount/lifecycle", "internal/mount/nameproto", "internal/daemon/bounded",
	},
	"client/writeback":           {"chunk", "inode", "status", "wire", "internal/mount/layout", "internal/data/stripe"},
	"internal/daemon/procstatus": {},
	"client/internal/statefile":  {"internal/daemon/procstatus", "internal/daemon/bounded"},
	"client/internal/saved":      {"client/internal/statefile", "inode", "codec", "clock", "internal/lockset", "internal/mount/memtable"},
	"client/internal/backlog":    {},
	"client/internal/prefetch":   {"inode", "wire", "client/lru", "internal/sched/series"},
	"client/internal/readahead":  {"chunk", "internal/data/readplan"},
	"client/fsys":                {"inode", "status", "wire", "client", "client/internal/noasync", "internal/security/access"},
	"client/lru":                 {},
	"client/limits":              {},
	"client/servers":             {"chunk", "status", "wire", "link", "internal/net/health"},
	"client/reader":              {"chunk", "inode", "status", "wire", "link", "engine", "handover", "client/caller", "client/internal/readahead", "client/lru", "client/servers", "internal/net/health", "internal/mount/layout", "internal/data/topology", "internal/data/readplan"},
	"client/meta":                {"inode", "codec", "wire"},
	"admin":                      {"chunk", "inode", "status", "wire", "link", "internal/security/account", "internal/net/resolve"},
	"fuse":                       {"buffer", "chunk", "inode", "status", "wire", "client", "internal/security/permit", "internal/security/access", "internal/mount/memtable", "internal/daemon/procstatus", "internal/mount/statino"},
	"web":                        {"status", "wire", "admin"},
	"cmd/varve":                  {"..."},
	"perf":                       {"..."},
	"test":                       {"..."},

	"fuse/internal/abi":       {"inode", "status", "wire", "internal/mount/statino"},
	"fuse/internal/retry":     {"inode"},
	"fuse/internal/rights":    {"inode", "internal/security/access", "internal/security/permit", "fuse/internal/proc"},
	"fuse/internal/timeout":   {},
	"fuse/internal/proc":      {"fuse/internal/timeout"},
	"fuse/internal/options":   {"client", "fuse/internal/abi"},
	"fuse/internal/notify":    {"fuse/internal/abi", "fuse/internal/timeout"},
	"fuse/internal/state":     {"inode", "status", "wire", "internal/mount/memtable", "fuse/internal/abi", "fuse/internal/notify", "fuse/internal/timeout"},
	"fuse/internal/cache":     {"inode", "status", "client/caller", "internal/mount/memtable", "fuse/internal/abi", "fuse/internal/notify", "fuse/internal/state", "fuse/internal/isize", "fuse/internal/proc", "fuse/internal/timeout", "fuse/internal/self"},
	"fuse/internal/isize":     {},
	"fuse/internal/self":      {"fuse/internal/abi", "fuse/internal/isize"},
	"fuse/internal/metafs":    {"inode", "status", "wire", "client", "fuse/internal/abi", "fuse/internal/options", "fuse/internal/state", "internal/mount/statino"},
	"fuse/internal/transport": {"buffer", "client", "fuse/internal/abi", "fuse/internal/options", "fuse/internal/proc", "fuse/internal/state", "fuse/internal/timeout"},

	healthChecks:               {"memory", "internal/units"},
	optimisations:              {},
	stripes:                    {"chunk"},
	deltas:                     {"chunk", "inode", "status", "codec"},
	"internal/mirror":          {"chunk", "inode", "status", "codec", "wire", "link", "buffer", "client/...", "internal/units", "internal/security/credential"},
	"internal/mirror/pull":     {"chunk", "inode", "status", "wire", "client", "admin", "internal/security/credential", "internal/mirror/..."},
	"internal/digest":          {"chunk", "wire"},
	"internal/sched/fair":      {},
	"internal/chunkd/hdd":      {},
	"internal/mount/memtable":  {},
	"engine/sim":               {"engine", "internal/chunkd/hdd"},
	"internal/data/class":      {},
	"internal/security/permit": {"inode", "status", "wire", "internal/security/access"},
	"internal/units":           {},
	"internal/sched/series":    {},
	"internal/daemon/logqueue": {},
	"internal/daemon/watchdog": {},
	"internal/mount/reconnect": {"inode", "status", "wire"},
	"internal/mount/revoke":    {"inode", "wire", "client/caps", "client/writeback"},
	"internal/mount/dircache":  {"inode", "wire", "client/caps", "client/lru"},
	"internal/mount/fileproto": {"inode", "status", "wire", "chunk", "client/caller", "client/caps", "client/writeback", "internal/mount/revoke", "internal/mount/lifecycle", "internal/sched/timeslice"},
	"internal/mount/lifecycle": {"inode"},
	"internal/mount/nameproto": {
		"inode", "status", "wire", "client/caller", "client/caps", "client/meta", "client/writeback",
		"internal/mount/dircache", "internal/mount/fileproto", "internal/mount/lifecycle", "internal/mount/reconnect",
	},
	"internal/lockset":         {"inode"},
	"internal/sched/timeslice": {},
	"internal/data/topology":   {},
	"internal/mount/layout":    {"chunk", "wire"},
	"internal/chunkd/changes":  {"chunk", "status", "wire", "internal/data/readplan"},
	"internal/chunkd/recode":   {"chunk", "status", "wire"},
	"internal/data/readplan":   {"chunk", "status", "wire"},
	"internal/chunkd/replica":  {"chunk", "inode", "status", "wire", "internal/data/readplan"},
	"segment/internal/fdcache": {"engine"},
	"internal/net/backoff":     {"status", "link"},
	"internal/net/routes":      {"status", "wire", "link", "internal/net/resolve"},
	"internal/net/health":      {"chunk", "status", "wire", "link"},
	"master/internal/chunks": {
		"chunk", "inode", "status", "wire", "internal/data/class", "master/state", "master/placement", "master/reconcile",
		"master/internal/pipeline", "master/internal/wait", "master/internal/inventory", "master/internal/suspects",
		"internal/data/topology", "internal/units", "master/offheap", "internal/data/readplan",
	},
	"master/internal/confine": {
		"inode", "status", "wire", "internal/security/access", "internal/security/permit", "master/state", "master/caps", "master/locks",
		"master/internal/grants", "master/internal/glimpse", "master/internal/turns",
		"master/internal/classes", "master/internal/pipeline", "master/internal/wait",
	},
	"master/internal/classes": {
		"chunk", "inode", "status", "wire", "internal/data/class", "master/state", "master/internal/pipeline",
		"internal/security/access",
	},
	"master/internal/suspects":  {"chunk", "wire"},
	"master/internal/inventory": {"chunk", "wire", "master/state"},
	"master/internal/trash":     {"inode", "status", "master/state", "internal/security/access"},
	"master/internal/activity":  {"wire"},
	"master/internal/history":   {"chunk", "status", "wire", "owner", "master/past"},
	"master/internal/inspect":   {"chunk", "inode", "status", "wire", "internal/data/class", "master/state", "internal/security/access"},
	"master/internal/listing":   {"chunk", "inode", "wire", "master/state", "master/locks"},
	"master/internal/report":    {"chunk", "wire", "internal/data/class", "internal/units", "master/state", "master/internal/suspects"},
	"master/internal/events":    {"inode", "status", "wire", "master/state"},
	"master/internal/relay":     {"status", "wire"},
	"master/internal/conflict":  {"inode", "master/internal/pipeline", "master/internal/wait"},
	"master/internal/turns":     {"inode", "master/locks", "internal/sched/timeslice"},
	"master/internal/glimpse":   {"inode", "wire"},
	"master/internal/grants":    {"chunk", "inode", "wire", "master/state", "master/caps", "master/internal/wait", "master/internal/contention"},
	"master/internal/walltime":  {},
	"master/internal/wait":      {"status"},
	"master/internal/pipeline":  {"inode", "status", "wire", "master/state", "master/internal/wait"},
	"master/internal/quota":     {"chunk", "inode", "status", "wire", "internal/units", "master/state", "master/internal/pipeline", "internal/security/access", "master/internal/wait", "internal/data/class"},
	"master/internal/clone":     {"master/internal/barrier", "chunk", "inode", "status", "wire", "master/state", "master/internal/pipeline", "internal/security/access", "master/internal/trash", "master/internal/wait"},
	"internal/security/access":  {"inode", "status"},
	"internal/mount/statino":    {"inode"},
	"segment/internal/iosched":  {},

	"internal/feed":          {"codec"},
	"internal/feed/recorder": {"inode", "codec", "status", "wire", "client/...", "master/state", "master/image", "master/journal", "internal/feed", "internal/mount/statino"},

	"internal/moosefs":          {"inode", "status"},
	"internal/moosefs/transfer": {"chunk", "inode", "status", "wire", "admin", "client", "master/state", "internal/mirror/...", "internal/moosefs/..."},

	"csi/cmd/varve-csi":    {"conf", "internal/security/keyfile", "internal/daemon/logqueue", "csi/internal/..."},
	"csi/internal/driver":  {"status", "csi/internal/volume", "csi/internal/store", "csi/internal/node"},
	"csi/internal/store":   {"inode", "status", "wire", "admin", "client", "client/fsys", "internal/security/keyfile", "csi/internal/volume"},
	"csi/internal/node":    {"status", "csi/internal/volume", "csi/internal/mounter"},
	"csi/internal/volume":  {"status", "conf", "internal/security/credential"},
	"csi/internal/mounter": {},
	"csi/test":             {"..."},

	"master/internal/barrier":     {"inode", "status", "wire", "master/state", "master/internal/pipeline", "master/internal/wait"},
	"master/internal/snapkeeper":  {"codec", "inode", "status", "wire", "master/state", "master/internal/pipeline", "internal/security/access", "master/internal/barrier", "master/internal/wait"},
	"master/internal/finder":      {"inode", "status", "wire", "master/internal/wait"},
	"master/internal/namelog":     {"inode"},
	"master/internal/contention":  {"inode", "internal/sched/timeslice"},
	"master/internal/throttle":    {"wire", "master/state", "internal/sched/fair"},
	"master/internal/keys":        {"status", "wire", "master/state"},
	"master/internal/credentials": {"inode", "status", "wire", "master/state", "master/internal/pipeline"},
	"master/internal/trashkeeper": {"chunk", "inode", "status", "wire", "master/state", "master/internal/pipeline", "internal/security/access", "master/internal/trash", "master/internal/wait"},
}

// losslessJSON stands in for encoding/json, so every room may import it.
const losslessJSON = "internal/json"

// keysAndRules has the keys and rules that all layers above its own speak of, so every room may import it.
const keysAndRules = "internal/security/auth"

// stripes is the arithmetic of erasure coding, which every room may use.
const stripes = "internal/data/stripe"

// deltas are what masters, chunkservers and clients say of the difference of two snapshots.
const deltas = "internal/data/delta"

// healthChecks is where every room reports the outcome of its background work.
const healthChecks = "internal/daemon/checks"

// durableNames syncs directories for every room that has files.
const durableNames = "internal/daemon/durable"

// optimisations names what tests can disable, in whichever room it is.
const optimisations = "internal/sched/optim"

// exportLines is likewise what all layers above its own speak of.
const exportLines = "internal/security/exports"

// longFiles and longFuncs are the exceptions to the ratchet, each with its reason.
var (
	longFiles = map[string]string{}
	longFuncs = map[string]string{}
)

// pure are the packages without clock, disk, network or goroutines.
var pure = []string{
	"internal/security/permit", exportLines, "client/internal/backlog", "client/internal/prefetch", "client/internal/readahead",
	"elect", "master/state", "master/placement", "master/helm", "master/caps", "master/reconcile", "master/past",
	"client/caps", "client/writeback", "client/meta", "client/limits", "internal/mount/layout", "internal/chunkd/replica",
	"internal/chunkd/recode", "internal/chunkd/changes",
	"master/internal/suspects",
	"fuse/internal/isize", "internal/mount/dircache", "internal/mount/lifecycle",
	"internal/security/access",
	"master/internal/keys",
	"master/internal/listing", "master/internal/finder",
	"master/internal/inspect",
	"master/internal/report",
	"master/internal/wait",
	"master/internal/walltime",
	"master/internal/contention", "internal/sched/timeslice", "master/internal/namelog",
	"master/internal/conflict",
	"master/internal/grants", "master/internal/glimpse", "master/internal/turns",
	"master/internal/trash",
	"master/internal/inventory",
	"internal/data/class",
	"internal/chunkd/hdd", "internal/sched/fair",
	"internal/lockset", "internal/sched/series",
	"internal/mount/reconnect", "internal/mount/revoke",
	"internal/data/readplan",
	"internal/moosefs/metadata", "internal/moosefs/manifest", "internal/moosefs/diff", "internal/moosefs/plan",
	"internal/data/topology",
	"segment/internal/iosched",
}

// impure are the exceptions to TestPure, each with its reason.
var impure = map[string]string{
	"master/state/pages.go":   "sync/atomic: a frozen view is released by the goroutine that saved it",
	"master/state/version.go": "sync: the caller may run the parts of a load side by side",
	"client/meta/intents.go":  "sync/atomic: the process may be killed between any two words that it writes",

	"internal/mount/reconnect/reconnect.go": "sync/atomic: every system call of a mount reads the lease, without a lock",
	"internal/mount/reconnect/timeline.go":  "sync/atomic: every reply passes it, without a lock",
	"internal/mount/reconnect/times.go":     "time: only for Duration, which messages have",
	"internal/sched/fair/bucket.go":         "time: only for Duration",
	"internal/sched/fair/account.go":        "time: only for Duration",
	"internal/sched/fair/lane.go":           "time: only for Duration",
}

// room finds the table's entry for a package: itself or the nearest house around it.
func room(pkg string) (string, bool) {
	for p := pkg; p != "."; p = filepath.Dir(p) {
		if _, ok := rooms[p]; ok {
			return p, true
		}
	}
	return "", false
}

func allowed(from, to string) bool {
	home, _ := room(from)
	list := append(slices.Clone(rooms[home]), home+"/...", deltas+"/...", optimisations)
	if strings.HasSuffix(from, "_test") || to == losslessJSON || to == keysAndRules || to == exportLines || to == stripes ||
		to == healthChecks || to == durableNames {
		return true
	}
	for _, a := range list {
		base, tree := strings.CutSuffix(a, "...")
		if to == a || to == strings.TrimSuffix(base, "/") && tree || tree && strings.HasPrefix(to, base) {
			return true
		}
	}
	return false
}

type source struct {
	path string // below the root
	pkg  string // directory below the root
	file *ast.File
	fset *token.FileSet
}

func sources(t *testing.T) []source {
	t.Helper()
	all, err := parseAll()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var parseAll = sync.OnceValues(func() ([]source, error) {
	var all []source
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if n := d.Name(); path != "." && (strings.HasPrefix(n, ".") || n == "testdata" || n == "bin") {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, ".go") {
			return nil
		}
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		all = append(all, source{path, filepath.ToSlash(filepath.Dir(path)), f, fset})
		return nil
	})
	return all, err
})

func TestImports(t *testing.T) {
	for _, s := range sources(t) {
		if s.pkg == "." {
			continue
		}
		if _, ok := room(s.pkg); !ok {
			t.Errorf("%s: package %s is not in the table of rooms", s.path, s.pkg)
			continue
		}
		if strings.HasSuffix(s.path, "_test.go") {
			continue // a test may visit any room
		}
		for _, spec := range s.file.Imports {
			to, _ := strconv.Unquote(spec.Path.Value)
			if to, ours := strings.CutPrefix(to, module); ours && !allowed(s.pkg, to) {
				t.Errorf("%s: %s may not import %s", s.path, s.pkg, to)
			}
		}
	}
}

// TestReplacedPackages keeps two packages of the standard library out of the product.
func TestReplacedPackages(t *testing.T) {
	replaced := map[string]struct{ by, why string }{
		`"encoding/json"`: {losslessJSON, "changes names that are not UTF-8"},
		`"os/user"`:       {"internal/security/account", "knows no users of LDAP in a static binary"},
	}
	for _, s := range sources(t) {
		home, _ := room(s.pkg)
		if home == "perf" || home == "test" || strings.HasSuffix(s.path, "_test.go") {
			continue
		}
		for _, spec := range s.file.Imports {
			if r, ok := replaced[spec.Path.Value]; ok && home != r.by {
				t.Errorf("%s: %s %s; import %q instead", s.path, spec.Path.Value, r.why, module+r.by)
			}
		}
	}
}

// TestPlacementHasOneCaller keeps placement behind the manager of chunks.
func TestPlacementHasOneCaller(t *testing.T) {
	for _, s := range sources(t) {
		if s.pkg == "master/internal/chunks" || strings.HasSuffix(s.path, "_test.go") {
			continue
		}
		for _, spec := range s.file.Imports {
			if spec.Path.Value == strconv.Quote(module+"master/placement") {
				t.Errorf("%s imports master/placement; use master/internal/chunks", s.path)
			}
		}
	}
}

// TestPure holds the clock, the disk and the network out of the pure cores.
func TestPure(t *testing.T) {
	banned := []string{"time", "os", "net", "sync", "sync/atomic", "math/rand", "math/rand/v2", "log/slog"}
	for _, s := range sources(t) {
		if !slices.Contains(pure, s.pkg) || strings.HasSuffix(s.path, "_test.go") {
			continue
		}
		for _, spec := range s.file.Imports {
			to, _ := strconv.Unquote(spec.Path.Value)
			if slices.Contains(banned, to) && !strings.HasPrefix(impure[s.path], to+":") {
				t.Errorf("%s: a pure core may not import %s", s.path, to)
			}
		}
	}
}

func TestPackageComments(t *testing.T) {
	comments := map[string]int{}
	for _, s := range sources(t) {
		if s.pkg == "." || strings.HasSuffix(s.path, "_test.go") {
			continue
		}
		n := 0
		if s.file.Doc != nil && (strings.HasPrefix(s.file.Doc.Text(), "Package ") || s.file.Name.Name == "main") {
			n = 1
		}
		comments[s.pkg] += n
	}
	for pkg, n := range comments {
		if n != 1 {
			t.Errorf("package %s has %d package comments, want 1", pkg, n)
		}
	}
}

// TestListsOfFiles keeps the section "Files" of a package comment complete: it names each file once, and no other.
func TestListsOfFiles(t *testing.T) {
	for _, pkg := range []string{"client", "segment"} {
		var list string
		named := map[string]int{}
		for _, s := range sources(t) {
			switch name := filepath.Base(s.path); {
			case s.pkg != pkg || strings.HasSuffix(name, "_test.go"):
			case name == "doc.go":
				_, list, _ = strings.Cut(s.file.Doc.Text(), "# Files\n\n")
				list, _, _ = strings.Cut(list, "\n\n")
			default:
				named[name] = 0
			}
		}
		for word := range strings.FieldsSeq(list) {
			found := false
			for name := range named {
				if ok, _ := filepath.Match(word, name); ok {
					named[name]++
					found = true
				}
			}
			if !found && strings.HasSuffix(word, ".go") {
				t.Errorf("%s/doc.go lists %s, but there is no such file", pkg, word)
			}
		}
		for name, n := range named {
			if n != 1 {
				t.Errorf("%s/doc.go lists %s %d times under Files, want once", pkg, name, n)
			}
		}
	}
}

func TestSizeRatchet(t *testing.T) {
	for _, s := range sources(t) {
		if n := s.fset.File(s.file.Pos()).LineCount(); n > maxFileLines && longFiles[s.path] == "" {
			t.Errorf("%s has %d lines, the limit is %d", s.path, n, maxFileLines)
		}
		if strings.HasSuffix(s.path, "_test.go") {
			continue
		}
		for _, d := range s.file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok {
				continue
			}
			n := s.fset.Position(f.End()).Line - s.fset.Position(f.Pos()).Line + 1
			if name := s.path + ":" + f.Name.Name; n > maxFuncLines && longFuncs[name] == "" {
				t.Errorf("%s has %d lines, the limit is %d", name, n, maxFuncLines)
			}
		}
	}
}

// TestBannedWords keeps rooms without a name and work without an end out of the tree.
func TestBannedWords(t *testing.T) {
	var names []string
	for _, s := range sources(t) {
		names = append(names, filepath.Base(s.pkg))
		b, err := os.ReadFile(s.path)
		if err != nil {
			t.Fatal(err)
		}
		for _, word := range []string{"TO" + "DO", "FIX" + "ME", "X" + "XX"} {
			if strings.Contains(string(b), word) {
				t.Errorf("%s contains %s", s.path, word)
			}
		}
	}
	sort.Strings(names)
	for _, bad := range []string{"util", "utils", "common", "base", "types", "helpers", "misc"} {
		if slices.Contains(names, bad) {
			t.Errorf("a package may not be called %s", bad)
		}
	}
}
