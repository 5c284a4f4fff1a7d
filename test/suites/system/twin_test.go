package system

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// TestToolsAgainstCommands builds each random tree twice. A user runs a tool on one, and the ordinary commands on the
// other. The tool must be refused whatever the commands are refused, and must change nothing that they could not.
//
// Every third tree is for the trash. VARVE_SEEDS=FROM-TO chooses the trees, VARVE_PROGRAM another binary.
func TestToolsAgainstCommands(t *testing.T) {
	trees := twinSeeds(t, seeds.Count(12, 36))
	c := start(t, "--servers", "1", "--goal", "1", "--sync", "quorum")
	ground := newTwinGround(c)
	t.Run("seed", func(t *testing.T) {
		for _, seed := range trees {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				t.Parallel()
				if x := ground.trial(t, seed); seed%3 == 0 {
					x.playTrash()
				} else {
					x.play()
				}
			})
		}
	})
}

// twinSeeds returns n seeds, or those of VARVE_SEEDS.
func twinSeeds(t *testing.T, n int) []uint64 {
	trees := slices.Collect(seeds.Of(t, n))
	if text := os.Getenv("VARVE_SEEDS"); text != "" {
		var from, to uint64
		if _, err := fmt.Sscanf(text, "%d-%d", &from, &to); err != nil {
			t.Fatalf("VARVE_SEEDS: want FROM-TO: %v", err)
		}
		for trees = nil; from <= to; from++ {
			trees = append(trees, from)
		}
	}
	return trees
}

// TestCloneInheritsGroups merges files of a group that the user is not in with directories of which some are setgid.
func TestCloneInheritsGroups(t *testing.T) {
	x := newTwinGround(start(t, "--servers", "1", "--goal", "1", "--sync", "quorum")).trial(t, 1)
	for _, w := range []*twin{x.tool, x.commands} {
		w.must(os.MkdirAll(w.top, 0o755))
		made := w.run(superuser, "sh", "-ec", fmt.Sprintf(`umask 0
			mkdir -p s/own/shared/new d/own/shared
			touch s/f s/own/f s/own/shared/f s/own/shared/new/f
			chown -R %d:0 s d
			chgrp %d d d/own/shared
			chmod g+s d d/own/shared`, w.id(ann), w.id(foreign)))
		if !made.ok {
			t.Fatal(made.err)
		}
	}
	x.user = ann
	if !x.varve("clone", "s/", "d").ok || !x.run(x.commands, "cp", "-aT", "s", "d").ok {
		x.fail("a copy has failed")
	}
	got, plain := x.tool.list(), x.commands.list()
	for p, want := range map[string]uint32{"d/f": foreign, "d/own/f": ann, "d/own/shared/f": foreign, "d/own/shared/new/f": foreign} {
		if got[p].gid != want || plain[p].gid != want {
			x.fail("%s is %v, and by cp %v; want group %d", p, got[p], plain[p], want)
		}
	}
}

// twinGround is a cluster with a directory and a mount for each of the two trees that are compared.
type twinGround struct {
	c      *cluster
	direct *client.Client
	mounts [2]string
	names  string // a directory with the names of MooseFS's tools
}

var twinDirs = [2]string{"tool", "commands"}

// connectTwinGround makes a ground without mounts of its own.
func connectTwinGround(c *cluster) *twinGround {
	t, g := c.t, &twinGround{c: c, names: c.t.TempDir()}
	must := (&twin{t: t}).must
	c.openToUsers()
	settings, err := conf.Load(c.Config(), nil)
	must(err)
	text, err := os.ReadFile(settings.Cluster.KeyFile)
	must(err)
	key, err := hex.DecodeString(strings.TrimSpace(string(text)))
	must(err)
	g.direct, err = client.Connect(t.Context(), client.Config{Masters: settings.Cluster.Masters, Key: key, Host: "test"})
	must(err)
	t.Cleanup(func() { must(g.direct.Close(context.Background())) })
	return g
}

func newTwinGround(c *cluster) *twinGround {
	t, g, must := c.t, connectTwinGround(c), c.must
	settings, err := conf.Load(c.Config(), nil)
	must(err)
	for i, dir := range twinDirs {
		must(os.Mkdir(filepath.Join(c.mnt, dir), 0o755))
		g.mounts[i] = t.TempDir()
		c.varve("mount", settings.Cluster.Masters[0]+":/"+dir, g.mounts[i])
		t.Cleanup(func() { c.unmount(g.mounts[i]) })
	}
	for _, name := range []string{"mfsappendchunks", "mfstrashrecover", "mfstrashpurge"} {
		must(os.Symlink(program, filepath.Join(g.names, name)))
	}
	return g
}

// openToUsers lets all users reach the mounts.
func (c *cluster) openToUsers() {
	c.must(os.Chmod(filepath.Dir(filepath.Dir(c.mnt)), 0o711))
}

// trial is one run of tools on a tree, and of the equivalent ordinary commands on its twin.
type trial struct {
	t              *testing.T
	ground         *twinGround
	rng            *rand.Rand
	tool, commands *twin
	user           uint32
	before         listing  // the tool's tree before the current tool
	used           []uint64 // the use of that tree's quotas before the current tool
	story          []string
}

func (g *twinGround) trial(t *testing.T, seed uint64) *trial {
	x := &trial{t: t, ground: g, rng: rand.New(rand.NewPCG(seed, 1))}
	subdirectory := x.rng.IntN(2) == 0
	var twins [2]*twin
	for i, dir := range twinDirs {
		name := fmt.Sprint(seed)
		w := &twin{
			t: t, direct: g.direct, rng: rand.New(rand.NewPCG(seed, 2)), root: g.c.mnt, mount: g.c.mnt,
			top: filepath.Join(g.c.mnt, dir, name), outside: filepath.Join(g.c.mnt, "outside", dir, name),
			firstID: uint32(100_000 + (seed%1e8*2+uint64(i))*identities),
		}
		if w.work = w.top; subdirectory {
			w.mount, w.work = g.mounts[i], filepath.Join(g.mounts[i], name)
		}
		twins[i] = w
	}
	x.tool, x.commands = twins[0], twins[1]
	x.story = append(x.story, fmt.Sprintf("VARVE_SEED=%d, through %s", seed, x.tool.mount))
	return x
}

// play runs tools until the trees differ, since a tool may do less than the commands.
func (x *trial) play() {
	for _, w := range []*twin{x.tool, x.commands} {
		w.build()
		w.setFlags(w.list().below(".", inode.File, inode.Dir))
		w.setQuotas()
		defer w.dropQuotas()
	}
	moves := []func(){x.inspect, x.findPaths, x.setValues, x.snapshot}
	for range 4 {
		moves = append(moves, oneOf(x.rng, x.snapshot, x.snapshot, x.snapshot, x.snapshot, x.removeSnapshot, x.appendChunks))
	}
	for i, move := range moves {
		if !x.alike() {
			if i == 0 {
				x.fail("the trees were not built alike")
			}
			return
		}
		move()
		x.keptQuotas()
	}
}

// alike draws the user for the next tool and notes the state before it. It reports whether both trees are still alike.
func (x *trial) alike() bool {
	x.user = oneOf[uint32](x.rng, ann, ann, ann, ann, bob, eve, superuser)
	x.note()
	return maps.EqualFunc(x.before, x.commands.list(), func(a, b entry) bool {
		return a.same(b) && a.flags&inode.NoOwner == b.flags&inode.NoOwner
	})
}

// note saves the tool's tree and the use of its quotas, to compare them after the next tool.
func (x *trial) note() {
	x.before, x.used = x.tool.list(), nil
	for _, q := range x.tool.quotas {
		x.used = append(x.used, x.tool.used(q))
	}
}

// fail reports a failure, the first one with all steps that led to it. The trial goes on, so that one failure hides no
// other.
func (x *trial) fail(format string, args ...any) {
	x.t.Helper()
	first := !x.t.Failed()
	if x.t.Errorf("fault: "+format, args...); first {
		x.t.Logf("%s\nquotas: %v\nbefore the last step:\n%v", strings.Join(x.story, "\n"), x.tool.quotas, x.before)
	}
}

// run runs a command in one of the trees.
func (x *trial) run(w *twin, args ...string) outcome {
	x.t.Helper()
	o := w.run(x.user, args...)
	x.story = append(x.story, fmt.Sprintf("user %d: %s: %v\n%s%s", x.user, strings.Join(args, " "), o.ok, o.out, o.err))
	return o
}

func (x *trial) varve(args ...string) outcome {
	return x.run(x.tool, append([]string{program}, args...)...)
}

// pick chooses a path below a directory; "": there is none.
func (x *trial) pick(dir string, kinds ...inode.Kind) string {
	if list := x.before.below(dir, kinds...); len(list) > 0 {
		return oneOf(x.rng, list...)
	}
	return ""
}

// keptQuotas checks that no quota's use has grown above its limit. Root may exceed the quotas of users and groups.
func (x *trial) keptQuotas() {
	for i, q := range x.tool.quotas {
		if x.user == superuser && q.of.Kind != "" {
			continue
		}
		// A purged file counts as open until the mount has told the master otherwise.
		for until := time.Now().Add(latency.Bound(15 * time.Second)); x.tool.used(q) > max(q.most, x.used[i]); time.Sleep(50 * time.Millisecond) {
			if time.Now().After(until) {
				x.fail("past a quota: %v has grown from %d to %d", q, x.used[i], x.tool.used(q))
				break
			}
		}
	}
}

// changedNoMore checks that the commands have changed all that the tool has. Where only attributes differ, the user
// may set them with system calls. It returns both trees as they were before that.
func (x *trial) changedNoMore() (got, plain listing) {
	got, plain = x.tool.list(), x.commands.list()
	for _, p := range x.before.paths() {
		if got[p].kind == 0 && plain[p].kind != 0 {
			x.fail("removed what the commands could not: %s", p)
		}
	}
	var differ []string
	for _, p := range got.paths() {
		switch e := got[p]; {
		case e.same(x.before[p]) || e.same(plain[p]):
		case e.kind != plain[p].kind || e.content != plain[p].content:
			x.fail("made what the commands could not: %s is %v, not %v", p, e, plain[p])
		case x.user != superuser:
			x.commands.imitate(x.user, p, plain[p], e)
			differ = append(differ, p)
		}
	}
	if len(differ) > 0 {
		imitated := x.commands.list()
		for _, p := range differ {
			can := imitated[p]
			// Under noowner cp sees other owners than the real ones, and sets those permanently. Its chmod of a read-only
			// directory can also clear sgid, and with it the group that files inherit.
			if e := got[p]; x.ownersLeftAlone(p, e) {
				can.uid, can.gid = e.uid, e.gid
			}
			if !got[p].same(can) {
				x.fail("set what system calls could not: %s is %v, not %v", p, got[p], can)
			}
		}
	}
	return got, plain
}

// ownersLeftAlone reports whether a path has the owners that it had, or is new and has those that a setgid directory
// gives.
func (x *trial) ownersLeftAlone(p string, e entry) bool {
	if was := x.before[p]; e.ino == was.ino {
		return e.uid == was.uid && e.gid == was.gid
	}
	up := filepath.Dir(p)
	for x.before[up].kind == 0 {
		up = filepath.Dir(up)
	}
	return e.uid == x.user && x.before[up].mode&0o2000 != 0 && e.gid == x.before[up].gid
}

// cpRefused finds the complaints of cp about what it was to copy. That it may not replace a file which is unchanged, or
// set the times of another's directory, does not concern the tool.
var cpRefused = regexp.MustCompile(`cannot (open|access|stat|create)`)

// snapshot compares 'varve snapshot' with cp -a.
func (x *trial) snapshot() {
	from, to := "s", "d"
	if x.rng.IntN(3) == 0 {
		from, to = to, from
	}
	src := cmp.Or(oneOf(x.rng, from, from, x.pick(from, inode.Dir), x.pick(from)), from)
	dst, replace := to+src[1:], x.rng.IntN(4) > 0
	if x.rng.IntN(3) == 0 {
		dst = filepath.Join(cmp.Or(x.pick(oneOf(x.rng, "e", to), inode.Dir), "e"), filepath.Base(src))
	}
	if x.before[src].kind == 0 || x.before[dst].kind == inode.Symlink { // the tool would follow a symbolic link
		return
	}
	src, dst = x.obstruct(src, dst)
	args, cp := []string{"snapshot"}, []string{"cp", "-aT", "--no-preserve=links", "--reflink=never", "--no-clobber", src, dst}
	if replace {
		args, cp[4] = append(args, "--replace"), "--remove-destination"
	}
	if x.rng.IntN(2) == 0 {
		args = append(args, "--links")
	}
	if args = append(args, src, dst); x.before[src].kind == inode.Dir {
		args[len(args)-2] += "/"
	}
	// A tool reaches its mount through a descriptor, if need be of the directory above.
	opens := x.tool.can(x.user, filepath.Dir(src)) && x.tool.can(x.user, filepath.Dir(dst))
	tool, copied := x.varve(args...), x.run(x.commands, cp...)
	if strings.Contains(copied.err, "quota") { // cp stops in the middle, and may need more room on the way
		return
	}
	got, plain := x.changedNoMore()
	switch {
	case tool.ok && cpRefused.MatchString(copied.err):
		x.fail("succeeded where cp was refused")
	case !copied.ok || !opens || !replace && x.before[dst].kind != 0:
		return
	case strings.Contains(tool.err, "of group"): // cp is silent when a group's quota refuses its chown
		return
	case !tool.ok:
		x.fail("refused where cp succeeded")
		return
	}
	for _, p := range plain.below(dst) {
		a, b := got[p], plain[p]
		if b.kind == inode.Dir { // cp may leave a directory's setuid, setgid and sticky bits as they are
			b.mode &= a.mode | 0o777
		}
		if a.kind != b.kind || a.content != b.content || x.user == superuser && (a.mode != b.mode || a.uid != b.uid || a.gid != b.gid) {
			x.fail("copied less than cp: %s is %v, not %v", p, a, b)
		}
	}
}

// obstruct often puts one obstacle in the way of a copy, since random obstacles hide each other: a closed directory
// above an open one in which a file is missing, or a quota without room. It returns the part of the copy that meets the
// obstacle.
func (x *trial) obstruct(src, dst string) (from, to string) {
	inner := ""
	for _, p := range x.before.below(dst, inode.File) {
		if strings.Count(p[len(dst):], "/") > 1 && x.before[src+p[len(dst):]].kind != 0 && x.tool.can(x.user, src+p[len(dst):]) {
			inner = p
			if x.rng.IntN(2) == 0 {
				break
			}
		}
	}
	way, owner := x.rng.IntN(4), x.rng.IntN(2) == 0
	for _, w := range []*twin{x.tool, x.commands} {
		q := twinQuota{path: w.at(filepath.Dir(cmp.Or(inner, dst))), what: "inodes"}
		if inner != "" && way < 3 {
			_ = os.Remove(w.at(inner)) // flags may refuse these, in both trees
			_ = os.Chmod(q.path, 0o777)
		}
		switch {
		case inner != "" && way < 2:
			_ = os.Chown(filepath.Dir(q.path), int(w.id(superuser)), -1)
			_ = os.Chmod(filepath.Dir(q.path), 0o700)
			open := src + filepath.Dir(inner)[len(dst):]
			for _, p := range x.before.below(filepath.Dir(open)) { // nothing else is copied there
				if filepath.Dir(p) == filepath.Dir(open) && p != open {
					_ = os.RemoveAll(w.at(p))
				}
			}
		case way == 2 && x.before[filepath.Dir(dst)].kind != 0:
			if owner && inner == "" {
				q.of = admin.QuotaOf{Kind: wire.QuotaOfGroup, ID: w.id(team)}
			}
			w.list() // makes the mount send the removal to the master
			q.most = w.used(q)
			w.limit(q, &q.most)
			w.quotas = append(w.quotas, q)
		}
	}
	x.note()
	if inner == "" || way == 3 {
		return src, dst
	}
	to = filepath.Dir(filepath.Dir(inner))
	return src + to[len(dst):], to
}

// removeSnapshot compares 'varve rmsnapshot' with rm -r.
func (x *trial) removeSnapshot() {
	path := x.pick("d", oneOf(x.rng, []inode.Kind{inode.Dir}, nil)...)
	if path == "" {
		return
	}
	for _, p := range x.before.below(path) { // as if nothing had changed since
		x.tool.must(x.tool.direct.SetExtra(x.t.Context(), x.before[p].ino, inode.Snapshot, 0))
	}
	opens, part := x.tool.can(x.user, filepath.Dir(path)), x.rng.IntN(2) == 0
	tool, removed := x.varve("rmsnapshot", fmt.Sprint("--part=", part), path), x.run(x.commands, "rm", "-rf", path)
	got, _ := x.changedNoMore()
	switch {
	case !part && tool.ok && !removed.ok:
		x.fail("succeeded where rm was refused")
	case !part && !tool.ok && len(got) != len(x.before):
		x.fail("removed a part")
	case removed.ok && opens && got[path].kind != 0:
		x.fail("left what rm removed")
	}
}

// appendChunks compares mfsappendchunks with cat >>.
func (x *trial) appendChunks() {
	src, dst := x.pick("s", inode.File), x.pick("d", inode.File)
	if src == "" || dst == "" {
		return
	}
	tool := x.run(x.tool, filepath.Join(x.ground.names, "mfsappendchunks"), dst, src)
	appended := x.run(x.commands, "sh", "-c", `cat "$0" >> "$1"`, src, dst)
	got, plain := x.tool.list()[dst], x.commands.list()[dst]
	switch {
	case !appended.ok && (tool.ok || !got.same(x.before[dst])):
		x.fail("appended where cat was refused")
	case tool.ok && got.mode&^plain.mode != 0:
		x.fail("left the mode %o, cat %o", got.mode, plain.mode)
	}
}

// setValues sets the goal, the trash time or a flag of a tree. It checks that only inodes change that chmod -R could
// reach and change.
func (x *trial) setValues() {
	path := x.pick(".", inode.Dir)
	args := oneOf(x.rng, []string{"goal", "set", "-r", "2"}, []string{"trashtime", "set", "-r", "5h"},
		[]string{"flags", "set", "-r", "nodatacache"}, []string{"flags", "clear", "-r", "immutable,appendonly,undeletable"})
	if x.user == superuser {
		return
	}
	x.varve(append(args, path)...)
	owned := map[inode.Ino]bool{}
	for p := range strings.FieldsSeq(x.run(x.commands, "find", path, "-uid", fmt.Sprint(x.commands.id(x.user))).out) {
		owned[x.before[filepath.Clean(p)].ino] = true
	}
	for p, e := range x.tool.list() {
		was := x.before[p]
		changed := e.goal != was.goal || e.trash != was.trash || e.flags != was.flags
		if !e.same(was) || changed && !owned[e.ino] || e.flags != was.flags && was.flags&inode.Immutable != 0 {
			x.fail("changed what chmod could not: %s", p)
		}
	}
}

// inspect compares the tools that only read with open(2) and find.
func (x *trial) inspect() {
	dir, file := x.pick(".", inode.Dir), x.pick(".", inode.File)
	refuses := func(path string, tool ...string) {
		if path != "" && !x.tool.can(x.user, path) && x.before[path].uid != x.user && x.varve(append(tool, path)...).ok {
			x.fail("told of what cannot be opened")
		}
	}
	refuses(dir, oneOf(x.rng, []string{"dirinfo"}, []string{"quota", "get"}, []string{"goal", "get", "-r"})...)
	refuses(file, oneOf(x.rng, "fileinfo", "checkfile", "filerepair"))

	var counts wire.GoalReply
	if o := x.varve("trashtime", "get", "-r", "--json", dir); o.ok {
		x.tool.must(json.Unmarshal([]byte(o.out), &counts))
		var files uint64
		for _, n := range counts.Files {
			files += n
		}
		if found := strings.Fields(x.run(x.commands, "find", dir, "-type", "f").out); files > uint64(len(found)) {
			x.fail("counted %d files, find %d", files, len(found))
		}
	}
	if x.user != superuser && x.varve("quota", "set", "--inodes", "1M", dir).ok {
		x.fail("set a quota")
	}
}

// findPaths checks that tools show only paths that the user could find on the mount.
func (x *trial) findPaths() {
	file := x.pick(".", inode.File)
	if file == "" {
		return
	}
	root := x.ground.c.mnt
	// findable checks a path from the root of the file system.
	findable := func(path string, needs func(string) string) {
		rest, inside := strings.CutPrefix(root+path, filepath.Dir(x.tool.top)+"/")
		if x.tool.mount != root && !inside || inside && !x.tool.can(x.user, needs(filepath.Join(filepath.Dir(x.tool.work), rest))) {
			x.fail("told of a path that cannot be found: %s", path)
		}
	}
	var names wire.PathsReply
	if o := x.varve("filepaths", "--json", fmt.Sprint(x.before[file].ino)); o.ok {
		x.tool.must(json.Unmarshal([]byte(o.out), &names))
	}
	for _, p := range names.Paths {
		if !x.tool.can(x.user, filepath.Dir(filepath.Join(x.tool.mount, p))) {
			x.fail("told of a path that cannot be found: %s", p)
		}
	}
	var info wire.FileInfo
	if o := x.varve("fileinfo", "--json", file); o.ok {
		x.tool.must(json.Unmarshal([]byte(o.out), &info))
	}
	if info.Path != "" && root+info.Path != x.tool.at(file) {
		findable(info.Path, filepath.Dir)
	}
	for _, m := range quotaPaths.FindAllStringSubmatch(x.varve("quota", "list", "--json", ".").out, -1) {
		// Skip the paths of other trials that run in parallel.
		if slices.Contains(strings.Split(m[1], "/"), filepath.Base(x.tool.top)) {
			findable(m[1], func(string) string { return "." })
		}
	}
}

var quotaPaths = regexp.MustCompile(`"path": ?"([^"]*)"`)
