// Package soak tests 'make soak' with the real Makefile and script, in a repository that has only fake parts.
package soak

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// fakeParts is a GNUmakefile that replaces the soak's parts. Each part logs its name, and then runs $on_NAME.
const fakeParts = `include Makefile
SOAK := a mutate b
LONGER := c
part-a part-mutate part-b part-c: part-%:
	@echo $* >>.git/ran; eval "$$on_$*"
`

type repo struct {
	t   *testing.T
	dir string
}

func newRepo(t *testing.T) repo {
	t.Parallel()
	r := repo{t, t.TempDir()}
	if err := os.CopyFS(r.dir+"/test/stress/soak", os.DirFS(".")); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"Makefile": read(t, "../../../Makefile"), "GNUmakefile": fakeParts} {
		if err := os.WriteFile(r.dir+"/"+name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	r.passes("git init && git config user.name T && git config user.email t@example.org && git add . && git commit -m 1", "")
	return r
}

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func words(text string) string { return strings.Join(strings.Fields(text), " ") }

// run checks whether a command succeeds, which parts it runs, and what it prints. It returns the output.
func (r repo) run(command string, succeeds bool, parts string, prints []string) string {
	r.t.Helper()
	cmd := exec.Command("bash", "-c", "mkdir -p .git; : >.git/ran; "+command)
	cmd.Dir, cmd.Env = r.dir, []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a part may signal its process group
	b, err := cmd.CombinedOutput()
	if ran := words(read(r.t, r.dir+"/.git/ran")); ran != parts || (err == nil) != succeeds {
		r.t.Fatalf("%s: ran %q with error %v, want %q and success %v\n%s", command, ran, err, parts, succeeds, b)
	}
	out := words(string(b))
	for _, want := range prints {
		if !strings.Contains(out, want) {
			r.t.Fatalf("%s does not print %q:\n%s", command, want, b)
		}
	}
	return out
}

func (r repo) passes(command, parts string, prints ...string) string {
	r.t.Helper()
	return r.run(command, true, parts, prints)
}

func (r repo) fails(command, parts string, prints ...string) {
	r.t.Helper()
	r.run(command, false, parts, prints)
}

func TestResumes(t *testing.T) {
	r := newRepo(t)
	first := r.passes("git rev-parse HEAD", "")[:8]
	r.passes("make soak PARTS=mutate", "mutate")
	r.fails("on_b=false make soak PARTS=all", "a b", "ON "+first, "b failed 1 never", "c outstanding 0 never")
	r.passes("make soak", "b", "b passed 1 "+first)
	r.passes("make soak", "")
	r.passes("make soak PARTS=all", "c")
	r.passes("git commit --allow-empty -m 2 && make soak-status", "", "a outstanding 0 "+first)
	r.passes("make soak", "a mutate b")
	r.passes("git worktree add .git/other HEAD~ && make -C .git/other soak-status", "", "c passed 0 "+first)
}

// TestInterrupt checks that an interrupted part is run again, even if it exits with status 0 on the signal.
func TestInterrupt(t *testing.T) {
	for _, signal := range []string{"INT", "TERM", "KILL"} {
		t.Run(signal, func(t *testing.T) {
			r := newRepo(t)
			// A test that was started in the background inherits an ignored SIGINT.
			r.fails(`on_mutate='trap "exit 0" INT TERM; kill -`+signal+` 0' env --default-signal make soak`, "a mutate")
			r.passes("make soak", "mutate b", "mutate passed 0")
		})
	}
}

func TestRunsThatDoNotCount(t *testing.T) {
	r := newRepo(t)
	for _, c := range []struct{ command, parts, prints string }{
		{"echo >>Makefile; make soak PARTS=a && git checkout .", "a", "not a clean checkout"},
		{"touch new; on_a='rm new' make soak PARTS=a", "a", "not a clean checkout"},
		{"on_a='touch new' make soak PARTS=a && rm new", "a", "has changed during the run"},
		{"on_a='git commit --allow-empty -m 2' make soak PARTS=a", "a", "has changed during the run"},
		{"GIT_DIR=none make soak PARTS=a", "a", "not a clean checkout"},
		{"make soak PARTS=a SITE=5m", "a", "options are set: SITE"},
		{"ONLY=x make soak PARTS=a", "a", "options are set: ONLY"},
		{"make -n soak", "", "soak.sh run"},
	} {
		r.passes(c.command+" && make soak-status", c.parts, c.prints, "a outstanding 0 never")
	}
	r.passes("on_a=false make -i soak PARTS=a", "a", "a failed 1 never")
	r.passes("make soak PARTS=a && touch new && make soak PARTS=a", "a a", "ON A DIRTY TREE", "a outstanding")
}

func TestMinutes(t *testing.T) {
	r := newRepo(t)
	r.fails("on_b='[ `grep -c b .git/ran` -lt 3 ]' make soak MINUTES=60", "a mutate b a b a b", "b failed 1")
	r.passes("SECONDS=60 test/stress/soak/soak.sh run 1 a b", "b") // the minute is over from the start
	r.passes("make soak PARTS=mutate MINUTES=60", "")
}

func TestBadArguments(t *testing.T) {
	r := newRepo(t)
	r.fails("make soak PARTS='a typo'", "", "some of: a mutate b c")
	r.fails("make soak PARTS=", "", "some of: a mutate b c")
	r.fails("make soak MINUTES=1h", "", "whole number")
}

// TestRealParts checks that each part has a target, and that each longer target of CONTRIBUTING.md is a part.
func TestRealParts(t *testing.T) {
	parts := strings.Fields(newRepo(t).passes("make -f Makefile soak-status | awk 'NR > 1 { print $1 }'", ""))
	makefile := read(t, "../../../Makefile")
	for _, part := range parts {
		if !regexp.MustCompile(`(?m)^(part-)?` + part + `:`).MatchString(makefile) {
			t.Errorf("the Makefile has no target for the part %s", part)
		}
	}
	_, table, found := strings.Cut(read(t, "../../../CONTRIBUTING.md"), "| after a change of |")
	if !found {
		t.Fatal("CONTRIBUTING.md has no table of longer targets")
	}
	table, _, _ = strings.Cut(table, "\n\n")
	for _, m := range regexp.MustCompile("`make ([a-z-]+)").FindAllStringSubmatch(table, -1) {
		if !strings.HasPrefix(m[1], "bench") && !slices.Contains(parts, m[1]) {
			t.Errorf("CONTRIBUTING.md asks for 'make %s'; add it to LONGER in the Makefile", m[1])
		}
	}
}
