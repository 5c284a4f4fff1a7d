package system

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/seeds"
)

// TestFindAgainstGNU builds each random tree twice. Random users search it with 'varve find' and with GNU find, which
// must print the same. Then they remove with Varve's commands in one tree and with GNU's in the other, which must leave
// the same. Odd seeds go through a credential for a subdirectory. In 'make twins' and in a soak every tenth of those
// also goes across failovers.
func TestFindAgainstGNU(t *testing.T) {
	needTool(t, "find", "rm")
	trees := twinSeeds(t, seeds.Count(2, 60))
	failovers := len(trees) > 2 || os.Getenv("VARVE_SEEDS") != "" || seeds.Replay()
	c := start(t, fmt.Sprint("--ha=", failovers), "--servers", "1", "--goal", "1", "--sync", "quorum")
	ground, file := connectTwinGround(c), filepath.Join(t.TempDir(), "credential")
	c.must(os.Mkdir(c.mnt+"/tenant", 0o755))
	c.varve("client", "add", "tenant", "--path", "/tenant", "--out", file)
	tenant := filepath.Join(t.TempDir(), "tenant")
	c.sh(fmt.Sprintf("mkdir %[1]s; %[2]s mount --credential %[3]s --state %[4]s %[1]s", tenant, program, file, t.TempDir()))
	t.Cleanup(func() { c.unmount(tenant) })
	for _, seed := range trees {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			x := findTrial{ground.trial(t, seed)}
			mount, began := [2]string{c.mnt + "/tenant", tenant}[seed%2], time.Now()
			for i, w := range []*twin{x.tool, x.commands} {
				name := filepath.Join(twinDirs[i], fmt.Sprint(seed))
				w.top, w.work = filepath.Join(c.mnt, "tenant", name), filepath.Join(mount, name)
				w.buildForFind(began)
			}
			x.story = []string{fmt.Sprintf("VARVE_SEEDS=%[1]d-%[1]d, through %s", seed, mount)}
			if failovers && seed%20 == 1 {
				x.acrossFailovers()
			}
			for range 12 {
				x.search()
			}
			for range 4 {
				x.remove()
			}
		})
	}
}

var (
	findNames = []string{
		"a.log", "B.LOG", "b.log", ".hidden", "two words", "new\nline", "M\xfcller", "Müller", "MÜLLER", "[x]", "*", "-n", "a\\b",
		"x", "7", "é", "a-c", "]",
	}
	findPatterns = []string{
		"*.log", "*", "?", "??", ".*", "[a-b]*", "[!a-b]*", "[^x]", "M?ller", "M??ller", "müller", "M\xfc*", `\[x\]`, "[[]*", `\*`, `a\\b`,
		"[[:digit:]]", "[[:upper:]]*", "*[[:space:]]*", "[[:alpha:]]", "[]x]", "[x", "*[-]*", "*l*l*", "s", "[é]",
	}
	findSizes = []int64{0, 0, 1, 2, 3, 511, 512, 513, 1023, 1024, 1025, 2048, 1 << 20, 1<<20 + 1, 1 << 30}
)

// buildForFind makes the directory s. Its times are half a day from any whole number of days before now.
func (w *twin) buildForFind(now time.Time) {
	w.odd = oneOf(w.rng, 10, 25, 50)
	w.must(os.MkdirAll(w.top, 0o755))
	w.must(unix.Chmod(w.top, oneOf[uint32](w.rng, 0o777, 0o777, 0o1777, 0o755)))
	var all, files []string
	var makeDir func(dir string, depth int)
	makeDir = func(dir string, depth int) {
		w.must(os.Mkdir(w.at(dir), 0o777))
		count := w.rng.IntN(8 - 2*depth)
		for i, n := range w.rng.Perm(len(findNames))[:max(count, 5-3*depth)] {
			path, kind := dir+"/"+findNames[n], inode.File
			switch n := w.rng.IntN(20); {
			case depth < 3 && (n < 6 || i+depth == 0):
				makeDir(path, depth+1)
				continue
			case n < 8 && len(files) > 0:
				w.must(os.Link(w.at(oneOf(w.rng, files...)), w.at(path)))
			case n < 16:
				w.must(os.WriteFile(w.at(path), nil, 0o666))
				w.must(os.Truncate(w.at(path), oneOf(w.rng, findSizes...)))
				files = append(files, path)
			case n < 19:
				kind = inode.Symlink
				w.must(os.Symlink(oneOf(w.rng, "nowhere", ".", "x"), w.at(path)))
			default:
				kind = inode.FIFO
				w.must(unix.Mkfifo(w.at(path), 0o666))
			}
			w.dress(path, kind)
			all = append(all, path)
		}
		w.dress(dir, inode.Dir)
		all = append(all, dir)
	}
	makeDir("s", 0)
	ago := func() unix.Timespec {
		return unix.NsecToTimespec(now.Add(-time.Duration(24*w.rng.IntN(4)+12) * time.Hour).UnixNano())
	}
	inodes := map[string]inode.Ino{} // before the times are set: a file that is opened and closed counts as read
	for _, path := range all {
		if st, _ := os.Lstat(w.at(path)); st.IsDir() || st.Mode().IsRegular() {
			ino, err := admin.InodeOf(w.t.Context(), w.at(path))
			w.must(err)
			inodes[path] = ino
		}
	}
	for _, path := range all {
		w.must(unix.UtimesNanoAt(unix.AT_FDCWD, w.at(path), []unix.Timespec{ago(), ago()}, unix.AT_SYMLINK_NOFOLLOW))
	}
	flagged := map[inode.Ino]bool{} // an immutable file takes no further flag through another name
	for _, path := range all {
		flag := oneOf(w.rng, inode.Immutable, inode.AppendOnly, inode.Undeletable, inode.NoOwner)
		if ino := inodes[path]; w.rng.IntN(400) < w.odd && ino != 0 && !flagged[ino] {
			flagged[ino] = true
			w.must(w.direct.SetExtra(w.t.Context(), ino, flag, 0))
		}
	}
}

// names lists the tree as the other mount shows it, or the same one.
func (w *twin) names() []string {
	return sortedPaths(w.run(superuser, "find", w.top, "-printf", `%P %y %n\0`).out)
}

func sortedPaths(out string) []string { return slices.Sorted(strings.SplitSeq(out, "\x00")) }

type findTrial struct{ *trial }

// query is the tests of a search, by their names without dashes.
type query struct {
	locale string
	tests  [][2]string
}

// draw chooses a user and a query.
func (x findTrial) draw(most int) query {
	r := x.rng
	x.user = oneOf[uint32](r, ann, ann, bob, eve, superuser)
	q := query{locale: oneOf(r, "LC_ALL=C", "LC_ALL=C.UTF-8")}
	for _, depth := range []string{"mindepth", "maxdepth"} {
		if r.IntN(5) == 0 {
			q.tests = append(q.tests, [2]string{depth, fmt.Sprint(r.IntN(4))})
		}
	}
	sign := func() string { return oneOf(r, "+", "+", "-", "") }
	tests := [][2]string{ // in the order in which GNU find applies them
		{oneOf(r, "name", "iname"), oneOf(r, findPatterns...)},
		{"name", oneOf(r, findPatterns...)},
		{"type", oneOf(r, "f", "f", "d", "l", "p,l", "d,f")},
		{"size", sign() + fmt.Sprint(r.IntN(3)) + oneOf(r, "", "b", "c", "w", "k", "M", "G")},
		{"mtime", sign() + oneOf(r, "0", "1", "2", "1.25")},
		{"mtime", sign() + fmt.Sprint(r.IntN(4))},
		{"mmin", oneOf(r, "+", "-") + fmt.Sprint(1440*(1+r.IntN(3)))},
		{"ctime", oneOf(r, "0", "+0", "-1")},
		{"user", oneOf(r, "0", "1", "1", "2")},
		{"group", oneOf(r, "0", "1", "4")},
		{"atime", sign() + fmt.Sprint(r.IntN(3))},
	}
	for _, i := range slices.Sorted(slices.Values(r.Perm(len(tests))[:r.IntN(most+1)])) {
		if tests[i][0] == "atime" { // GNU find moves that of directories
			q.tests = append(slices.DeleteFunc(q.tests, func(t [2]string) bool { return t[0] == "type" }), [2]string{"type", "f"})
		}
		if strings.Contains(tests[i][1], "??") { // glibc would also match the two bytes of one character
			q.locale = "LC_ALL=C"
		}
		q.tests = append(q.tests, tests[i])
	}
	return q
}

// command returns the command line for a twin: Varve's, or with one dash that of GNU.
func (q query) command(w *twin, dashes, top string, actions ...string) []string {
	args := []string{"env", q.locale, "find", top}
	if dashes == "--" {
		args = slices.Insert(args, 2, program)
	}
	for _, t := range q.tests {
		if t[0] == "user" || t[0] == "group" {
			t[1] = fmt.Sprint(w.id(uint32(t[1][0] - '0')))
		}
		args = append(args, dashes+t[0], t[1])
	}
	for _, action := range actions {
		args = append(args, dashes+action)
	}
	return args
}

// top chooses where to begin: mostly s, else any name whose directory the user can read.
func (x findTrial) top() string {
	if x.rng.IntN(3) > 0 {
		return oneOf(x.rng, "s", "s", "s/", "./s")
	}
	path := oneOf(x.rng, sortedPaths(x.tool.run(superuser, "find", ".", "-print0").out)...)
	if path == "" || !x.tool.can(x.user, filepath.Dir(path)) {
		return "."
	}
	return path
}

func (x findTrial) search() {
	q := x.draw(3)
	top := x.top()
	got, want := x.run(x.tool, q.command(x.tool, "--", top, "print0")...), x.run(x.tool, q.command(x.tool, "-", top, "print0")...)
	if got.ok != want.ok || !slices.Equal(sortedPaths(got.out), sortedPaths(want.out)) {
		x.stop("found %v %q,\nand GNU %v %q", got.ok, sortedPaths(got.out), want.ok, sortedPaths(want.out))
	}
}

var undoCommand = regexp.MustCompile(`to undo: varve (.*)`)

func (x findTrial) remove() {
	q := x.draw(2)
	top := x.top()
	ours, theirs := q.command(x.tool, "--", top, "delete"), q.command(x.commands, "-", top, "delete")
	if x.rng.IntN(3) == 0 {
		ours, theirs = []string{program, "rm", "-rf", top}, []string{"rm", "-rf", top}
	}
	before := x.tool.names()
	got := x.run(x.tool, ours...)
	if undo := undoCommand.FindStringSubmatch(got.out); undo != nil && x.rng.IntN(2) == 0 && !slices.ContainsFunc(q.tests, func(t [2]string) bool {
		return t[0] == "mtime" || t[0] == "mmin" // a restore changes the times of directories
	}) {
		x.undo(undo[1], before)
		got = x.run(x.tool, ours...)
	}
	x.compare(got, x.run(x.commands, theirs...))
}

// undo runs the command that a removal has printed.
func (x findTrial) undo(command string, before []string) {
	if o := x.tool.run(superuser, "bash", "-c", program+" "+command); !o.ok || !slices.Equal(x.tool.names(), before) {
		x.stop("'varve %s' says %s%s and makes %q\nof %q", command, o.out, o.err, x.tool.names(), before)
	}
}

// compare checks what two removals have left. GNU find also fails for an unreadable directory that it can remove.
func (x findTrial) compare(got, want outcome) {
	unreadable := strings.HasPrefix(want.err, "find: ") && !strings.Contains(want.err, "cannot delete")
	if left, theirs := x.tool.names(), x.commands.names(); !slices.Equal(left, theirs) || got.ok != want.ok && (want.ok || !unreadable) {
		x.stop("left %v %q,\nand GNU %v %q", got.ok, left, want.ok, theirs)
	}
}

func (x findTrial) stop(format string, args ...any) {
	x.t.Helper()
	x.t.Fatalf("%s\n%s\n%s", fmt.Sprintf(format, args...), strings.Join(x.story[max(len(x.story)-4, 1):], "\n")+x.story[0],
		x.commands.run(superuser, "find", x.commands.top, "-printf", `%M %U:%G %s %TF %P\n`).out)
}

// acrossFailovers kills the leader in the middle of a search, which a full pipe holds up, and of a removal, which the
// credential's limit holds up.
func (x findTrial) acrossFailovers() {
	c, deep := x.ground.c, "old"+strings.Repeat("/"+strings.Repeat("n", 250), 15)
	x.user = ann
	for _, w := range []*twin{x.tool, x.commands} {
		r, old := rand.New(rand.NewPCG(1, 1)), time.Now().Add(-50*time.Hour)
		w.must(os.MkdirAll(w.at(deep), 0o777))
		dir, err := os.OpenRoot(w.at(deep))
		w.must(err)
		for i := range 150 {
			if i%15 == 0 {
				w.must(dir.Mkdir(fmt.Sprint(i/15), 0o777))
			}
			path := fmt.Sprintf("%d/%d", i/15, i)
			if w.must(dir.WriteFile(path, nil, 0o666)); i < 75 || r.IntN(8) > 0 {
				w.must(dir.Chtimes(path, old, old))
			}
		}
		w.must(dir.Close())
		w.run(superuser, "find", w.at("old"), "-type", "d", "-exec", "sh", "-c", `chmod 777 "$@"; touch -d '-50 hours' "$@"`, "sh", "{}", "+")
	}
	failOver := func(args []string, begun func(*bufio.Reader), then func()) outcome {
		lead := c.awaitWhole()
		cmd, errs := exec.CommandContext(x.t.Context(), args[0], args[1:]...), new(strings.Builder)
		cmd.Dir, cmd.Stderr, cmd.SysProcAttr = x.tool.work, errs, &syscall.SysProcAttr{Credential: x.tool.credential(x.user)}
		pipe, err := cmd.StdoutPipe()
		x.tool.must(err)
		x.tool.must(cmd.Start())
		out := bufio.NewReader(pipe)
		begun(out)
		x.tool.must(syscall.Kill(lead.Pid, syscall.SIGKILL))
		then()
		text, err := io.ReadAll(out)
		x.tool.must(err)
		return outcome{cmd.Wait() == nil, string(text), errs.String()}
	}
	q := query{locale: "LC_ALL=C"}
	got := failOver(q.command(x.tool, "--", "old", "print0"), func(out *bufio.Reader) { _, _ = out.Peek(1) }, func() {})
	if want := x.tool.run(x.user, "find", "old", "-print0"); !got.ok || !slices.Equal(sortedPaths(got.out), sortedPaths(want.out)) {
		x.stop("across a failover found %d bytes, and GNU %d: %s", len(got.out), len(want.out), got.err)
	}

	q.tests = [][2]string{{"mtime", "+1"}}
	before := x.tool.names()
	c.awaitWhole()
	c.varve("client", "change", "tenant", "--ops-limit", "20")
	got = failOver(q.command(x.tool, "--", "old", "delete"), func(*bufio.Reader) {
		c.until(time.Minute, "the removal has begun", func() bool {
			left, _ := os.ReadDir(x.tool.at(deep + "/9"))
			return len(left) < 10
		})
	}, func() {
		c.until(time.Minute, "the next leader lifts the limit", func() bool {
			_, err := c.try("client", "change", "tenant", "--ops-limit", "none")
			return err == nil
		})
	})
	x.compare(got, x.commands.run(x.user, q.command(x.commands, "-", "old", "delete")...))
	undo := undoCommand.FindStringSubmatch(got.out)
	if undo == nil {
		x.stop("the removal says %s%s", got.out, got.err)
	}
	x.undo(undo[1], before)
	x.compare(x.tool.run(superuser, program, "rm", "-r", "old"), x.commands.run(superuser, "rm", "-r", "old"))
}
