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
	"inode":               {"status"},
	losslessJSON:          {},
	"internal/account":    {},
	"internal/resolve":    {},
	"internal/blockcache": {},
	"internal/ssdcache":   {"chunk", "engine", "internal/blockcache"},
	"internal/bounded":    {},
	"internal/credential": {"conf", "internal/bounded"},
	exportLines:           {"inode", "codec"},
	"internal/keyfile":    {"conf", "internal/bounded"},
	keysAndRules:          {"inode", "status", "codec"},
	"internal/datadir":    {"internal/account"},
	"wire":                {"chunk", "inode", "status", "codec"},
	"engine":              {"buffer"},
	"link":                {"chunk", "status", "wire", "buffer", "internal/resolve"},
	"vip":                 {"clock"},
	"elect":               {},
	"elect/runner":        {"elect", "master/journal"},
	"gossip":              {"internal/resolve"},
	"guard":               {},
	"handover":            {},
	"segment":             {"chunk", "status", "codec", "engine/...", "internal/blockcache", "internal/ssdcache", "internal/wal"},
	"internal/ssd":        {"engine/...", "segment", "internal/ssdcache", "internal/wal", "internal/units"},
	"internal/wal":        {"chunk", "engine", "engine/raw"},
	"master/offheap":      {},
	"master/state":        {"chunk", "inode", "status", "codec", "master/offheap", "internal/access", "internal/class", "internal/stripe", "internal/statino"},
	"master/journal":      {"chunk", "status", "codec", "engine/...", "owner", "clock"},
	"master/image":        {"chunk", "inode", "status", "codec", "owner", "master/state"},
	"master/placement":    {"chunk", "status", "master/offheap", "internal/class"},
	"master/locks":        {"inode", "status", "internal/lockset"},
	"master/caps":         {"inode", "wire", "master/internal/contention"},
	"master/reconcile":    {"chunk", "inode", "status", "wire", "master/state", "internal/class"},
	"master/helm":         {"master/journal"},
	"master/past":         {},
	"master/voters":       {"status", "wire", "link", "master/journal", "internal/digest"},
	"master/metalog":      {"wire", "master/image", "master/journal", "master/voters", "internal/digest", "internal/watchdog"},
	"chunkd":              {"buffer", "chunk", "inode", "status", "wire", "link", "engine/...", "segment", "internal/blockcache", "internal/ssd", "internal/wal", "handover", "clock", "internal/fair", "internal/datadir", "internal/units", "internal/backoff", "internal/health", "internal/routes", "internal/chunkd/replica", "internal/chunkd/recode", "internal/chunkd/changes", "internal/class", "internal/topology"},
	"master":              {"chunk", "inode", "status", "codec", "wire", "link", "owner", "memory", "master/...", "internal/lockset", "internal/series", "internal/digest", "internal/watchdog", "internal/units", "internal/health", "internal/routes", "internal/class", "internal/access", "internal/statino"},
	"client/caller":       {"status"},
	"client/caps":         {"inode"},
	"client/session":      {"inode", "status", "wire", "link", "clock", "client/caller", "internal/lockset", "internal/memtable", "client/internal/saved", "internal/reconnect", "internal/resolve", "internal/backoff"},
	"client": {
		"chunk", "inode", "status", "codec", "wire", "link", "buffer", "engine", "handover", "clock",
		"internal/health", "internal/routes", "internal/class", "internal/layout", "internal/credential", "internal/permit",
		"internal/keyfile", "internal/memtable", "internal/procstatus", "internal/reconnect", "internal/fileproto",
		"internal/dircache", "internal/bounded",
	},
	"client/writeback":          {"chunk", "inode", "status", "wire", "internal/layout", "internal/stripe"},
	"internal/procstatus":       {},
	"client/internal/statefile": {"internal/procstatus", "internal/bounded"},
	"client/internal/saved":     {"client/internal/statefile", "inode", "codec", "clock", "internal/lockset", "internal/memtable"},
	"client/internal/backlog":   {},
	"client/internal/prefetch":  {"inode", "wire", "client/lru", "internal/series"},
	"client/fsys":               {"inode", "status", "wire", "client", "client/internal/noasync", "internal/access"},
	"client/lru":                {},
	"client/limits":             {},
	"client/servers":            {"chunk", "status", "wire", "link", "internal/health"},
	"client/reader":             {"chunk", "inode", "status", "wire", "link", "engine", "handover", "client/caller", "client/lru", "client/servers", "internal/health", "internal/layout", "internal/topology", "internal/readplan"},
	"client/meta":               {"inode", "codec", "wire"},
	"admin":                     {"chunk", "inode", "status", "wire", "link", "internal/account", "internal/resolve"},
	"fuse":                      {"buffer", "chunk", "inode", "status", "wire", "client", "internal/permit", "internal/access", "internal/memtable", "internal/procstatus", "internal/statino"},
	"web":                       {"status", "wire", "admin"},
	"cmd/varve":                 {"..."},
	"perf":                      {"..."},
	"test":                      {"..."},

	"fuse/internal/abi":       {"inode", "status", "wire", "internal/statino"},
	"fuse/internal/retry":     {"inode"},
	"fuse/internal/rights":    {"inode", "internal/access", "internal/permit", "fuse/internal/proc"},
	"fuse/internal/timeout":   {},
	"fuse/internal/proc":      {"fuse/internal/timeout"},
	"fuse/internal/options":   {"client", "fuse/internal/abi"},
	"fuse/internal/notify":    {"fuse/internal/abi", "fuse/internal/timeout"},
	"fuse/internal/state":     {"inode", "status", "wire", "internal/memtable", "fuse/internal/abi", "fuse/internal/notify", "fuse/internal/timeout"},
	"fuse/internal/cache":     {"inode", "status", "client/caller", "internal/memtable", "fuse/internal/notify", "fuse/internal/state", "fuse/internal/isize", "fuse/internal/proc", "fuse/internal/timeout", "fuse/internal/self"},
	"fuse/internal/isize":     {},
	"fuse/internal/self":      {"fuse/internal/abi", "fuse/internal/isize"},
	"fuse/internal/metafs":    {"inode", "status", "wire", "client", "fuse/internal/abi", "fuse/internal/options", "fuse/internal/state", "internal/statino"},
	"fuse/internal/transport": {"buffer", "client", "fuse/internal/abi", "fuse/internal/options", "fuse/internal/proc", "fuse/internal/state", "fuse/internal/timeout"},

	healthChecks:               {"memory", "internal/units"},
	optimisations:              {},
	stripes:                    {"chunk"},
	deltas:                     {"chunk", "inode", "status", "codec"},
	"internal/mirror":          {"chunk", "inode", "status", "codec", "wire", "link", "buffer", "client/...", "internal/units", "internal/credential"},
	"internal/mirror/pull":     {"chunk", "inode", "status", "wire", "client", "admin", "internal/credential", "internal/mirror/..."},
	"internal/digest":          {"chunk", "wire"},
	"internal/fair":            {},
	"internal/hdd":             {},
	"internal/memtable":        {},
	"engine/sim":               {"engine", "internal/hdd"},
	"internal/class":           {},
	"internal/permit":          {"inode", "status", "wire", "internal/access"},
	"internal/units":           {},
	"internal/series":          {},
	"internal/logqueue":        {},
	"internal/watchdog":        {},
	"internal/reconnect":       {"inode", "status", "wire"},
	"internal/revoke":          {"inode", "wire", "client/caps", "client/writeback"},
	"internal/dircache":        {"inode", "wire", "client/caps", "client/lru"},
	"internal/fileproto":       {"inode", "status", "wire", "chunk", "client/caller", "client/caps", "client/writeback", "internal/revoke", "internal/timeslice"},
	"internal/lockset":         {"inode"},
	"internal/timeslice":       {},
	"internal/topology":        {},
	"internal/layout":          {"chunk", "wire"},
	"internal/chunkd/changes":  {"chunk", "status", "wire", "internal/readplan"},
	"internal/chunkd/recode":   {"chunk", "status", "wire"},
	"internal/readplan":        {"chunk", "status", "wire"},
	"internal/chunkd/replica":  {"chunk", "inode", "status", "wire", "internal/readplan"},
	"segment/internal/fdcache": {"engine"},
	"internal/backoff":         {"status", "link"},
	"internal/routes":          {"status", "wire", "link", "internal/resolve"},
	"internal/health":          {"chunk", "status", "wire", "link"},
	"master/internal/chunks": {
		"chunk", "inode", "status", "wire", "internal/class", "master/state", "master/placement", "master/reconcile",
		"master/internal/pipeline", "master/internal/wait", "master/internal/inventory", "master/internal/suspects",
		"internal/topology", "internal/units", "master/offheap", "internal/readplan",
	},
	"master/internal/confine": {
		"inode", "status", "wire", "internal/access", "internal/permit", "master/state", "master/caps", "master/locks",
		"master/internal/grants", "master/internal/glimpse", "master/internal/turns",
		"master/internal/classes", "master/internal/pipeline", "master/internal/wait",
	},
	"master/internal/classes": {
		"chunk", "inode", "status", "wire", "internal/class", "master/state", "master/internal/pipeline",
		"internal/access",
	},
	"master/internal/suspects":  {"chunk", "wire"},
	"master/internal/inventory": {"chunk", "wire", "master/state"},
	"master/internal/trash":     {"inode", "status", "master/state", "internal/access"},
	"master/internal/activity":  {"wire"},
	"master/internal/history":   {"chunk", "status", "wire", "owner", "master/past"},
	"master/internal/inspect":   {"chunk", "inode", "status", "wire", "internal/class", "master/state", "internal/access"},
	"master/internal/listing":   {"chunk", "inode", "wire", "master/state", "master/locks"},
	"master/internal/report":    {"chunk", "wire", "internal/class", "internal/units", "master/state", "master/internal/suspects"},
	"master/internal/events":    {"inode", "status", "wire", "master/state"},
	"master/internal/relay":     {"status", "wire"},
	"master/internal/conflict":  {"inode", "master/internal/pipeline", "master/internal/wait"},
	"master/internal/turns":     {"inode", "master/locks", "internal/timeslice"},
	"master/internal/glimpse":   {"inode", "wire"},
	"master/internal/grants":    {"chunk", "inode", "wire", "master/state", "master/caps", "master/internal/wait", "master/internal/contention"},
	"master/internal/walltime":  {},
	"master/internal/wait":      {"status"},
	"master/internal/pipeline":  {"inode", "status", "wire", "master/state", "master/internal/wait"},
	"master/internal/quota":     {"chunk", "inode", "status", "wire", "internal/units", "master/state", "master/internal/pipeline", "internal/access", "master/internal/wait", "internal/class"},
	"master/internal/snapshot":  {"master/internal/barrier", "chunk", "inode", "status", "wire", "master/state", "master/internal/pipeline", "internal/access", "master/internal/trash", "master/internal/wait"},
	"internal/access":           {"inode", "status"},
	"internal/statino":          {"inode"},
	"segment/internal/iosched":  {},

	"internal/moosefs":          {"inode", "status"},
	"internal/moosefs/transfer": {"chunk", "inode", "status", "wire", "admin", "client", "master/state", "internal/mirror/...", "internal/moosefs/..."},

	"csi/cmd/varve-csi":    {"conf", "internal/keyfile", "internal/logqueue", "csi/internal/..."},
	"csi/internal/driver":  {"status", "csi/internal/volume", "csi/internal/store", "csi/internal/node"},
	"csi/internal/store":   {"inode", "status", "wire", "admin", "client", "client/fsys", "internal/keyfile", "csi/internal/volume"},
	"csi/internal/node":    {"status", "csi/internal/volume", "csi/internal/mounter"},
	"csi/internal/volume":  {"status", "conf", "internal/credential"},
	"csi/internal/mounter": {},
	"csi/test":             {"..."},

	"master/internal/barrier":     {"inode", "status", "wire", "master/state", "master/internal/pipeline", "master/internal/wait"},
	"master/internal/snapkeeper":  {"codec", "inode", "status", "wire", "master/state", "master/internal/pipeline", "internal/access", "master/internal/barrier", "master/internal/wait"},
	"master/internal/contention":  {"inode", "internal/timeslice"},
	"master/internal/throttle":    {"wire", "master/state", "internal/fair"},
	"master/internal/keys":        {"status", "wire", "master/state"},
	"master/internal/credentials": {"inode", "status", "wire", "master/state", "master/internal/pipeline"},
	"master/internal/trashkeeper": {"chunk", "inode", "status", "wire", "master/state", "master/internal/pipeline", "internal/access", "master/internal/trash", "master/internal/wait"},
}

// losslessJSON stands in for encoding/json, so every room may import it.
const losslessJSON = "internal/json"

// keysAndRules has the keys and rules that all layers above its own speak of, so every room may import it.
const keysAndRules = "internal/auth"

// stripes is the arithmetic of erasure coding, which every room may use.
const stripes = "internal/stripe"

// deltas are what masters, chunkservers and clients say of the difference of two snapshots.
const deltas = "internal/delta"

// healthChecks is where every room reports the outcome of its background work.
const healthChecks = "internal/checks"

// optimisations names what tests can disable, in whichever room it is.
const optimisations = "internal/optim"

// exportLines is likewise what all layers above its own speak of.
const exportLines = "internal/exports"

// longFiles and longFuncs are the exceptions to the ratchet, each with its reason.
var (
	longFiles = map[string]string{}
	longFuncs = map[string]string{}
)

// pure are the packages without clock, disk, network or goroutines.
var pure = []string{
	"internal/permit", exportLines, "client/internal/backlog", "client/internal/prefetch",
	"elect", "master/state", "master/placement", "master/helm", "master/caps", "master/reconcile", "master/past",
	"client/caps", "client/writeback", "client/meta", "client/limits", "internal/layout", "internal/chunkd/replica",
	"internal/chunkd/recode", "internal/chunkd/changes",
	"master/internal/suspects",
	"fuse/internal/isize", "internal/dircache",
	"internal/access",
	"master/internal/keys",
	"master/internal/listing",
	"master/internal/inspect",
	"master/internal/report",
	"master/internal/wait",
	"master/internal/walltime",
	"master/internal/contention", "internal/timeslice",
	"master/internal/conflict",
	"master/internal/grants", "master/internal/glimpse", "master/internal/turns",
	"master/internal/trash",
	"master/internal/inventory",
	"internal/class",
	"internal/hdd", "internal/fair",
	"internal/lockset", "internal/series",
	"internal/reconnect", "internal/revoke",
	"internal/readplan",
	"internal/moosefs/metadata", "internal/moosefs/manifest", "internal/moosefs/diff", "internal/moosefs/plan",
	"internal/topology",
	"segment/internal/iosched",
}

// impure are the exceptions to TestPure, each with its reason.
var impure = map[string]string{
	"master/state/pages.go":   "sync/atomic: a frozen view is released by the goroutine that saved it",
	"master/state/version.go": "sync: the caller may run the parts of a load side by side",
	"client/meta/intents.go":  "sync/atomic: the process may be killed between any two words that it writes",

	"internal/reconnect/reconnect.go": "sync/atomic: every system call of a mount reads the lease, without a lock",
	"internal/reconnect/timeline.go":  "sync/atomic: every reply passes it, without a lock",
	"internal/reconnect/times.go":     "time: only for Duration, which messages have",
	"internal/fair/bucket.go":         "time: only for Duration",
	"internal/fair/account.go":        "time: only for Duration",
	"internal/fair/lane.go":           "time: only for Duration",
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
	if strings.HasSuffix(from, "_test") || to == losslessJSON || to == keysAndRules || to == exportLines || to == stripes || to == healthChecks {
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
		`"os/user"`:       {"internal/account", "knows no users of LDAP in a static binary"},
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
