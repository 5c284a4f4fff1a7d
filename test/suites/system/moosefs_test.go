package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
)

// The files of cmd/varve/internal/moosefs/testdata have shell commands, and what the tools of MooseFS 3.0.117 answer to
// them in an empty directory with goal 2 on three chunkservers. Where Varve answers something else, on purpose, the
// reason and that answer follow. With VARVE_RECORD_MOOSEFS=DIR, a directory on a MooseFS, TestMooseFSTools writes the
// answers of the tools that are installed there.

// recorded is one command of such a file.
type recorded struct {
	command string
	answer  string // of MooseFS
	reason  string // why Varve's answer differs
	own     string
}

// want returns the answer that Varve must give.
func (r *recorded) want() string {
	if r.reason != "" {
		return r.own
	}
	return r.answer
}

// readRecorded reads a file: "$ COMMAND", lines of output, "# REASON", "> LINE" of our own output.
func readRecorded(t *testing.T, file string) (all []recorded) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(strings.TrimSuffix(string(text), "\n"), "\n") {
		command, isCommand := strings.CutPrefix(line, "$ ")
		if isCommand {
			all = append(all, recorded{command: command})
			continue
		}
		last := &all[len(all)-1]
		if reason, ok := strings.CutPrefix(line, "# "); ok {
			last.reason += reason + "\n"
		} else if own, ok := strings.CutPrefix(line, "> "); ok {
			last.own += own + "\n"
		} else {
			last.answer += line + "\n"
		}
	}
	return all
}

// writeRecorded writes a file in the format that readRecorded reads.
func writeRecorded(t *testing.T, file string, all []recorded) {
	var b strings.Builder
	prefixed := func(prefix, text string) {
		for line := range strings.Lines(text) {
			b.WriteString(prefix + line)
		}
	}
	for _, r := range all {
		b.WriteString("$ " + r.command + "\n" + r.answer)
		prefixed("# ", r.reason)
		prefixed("> ", r.own)
	}
	if err := os.WriteFile(file, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// shellIn runs a command in a directory and returns its output, followed by the exit status unless that is 0.
func shellIn(t *testing.T, dir, path, command string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), latency.Bound(time.Minute))
	defer cancel()
	// By itself head writes large files 4 KiB at a time.
	const words = `user() { setpriv --reuid 1234 --regid 1234 --clear-groups "$@"; }; head() { stdbuf -o1M head "$@"; }; `
	cmd := exec.CommandContext(ctx, "bash", "-c", words+command)
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + path, "LC_ALL=C.UTF-8"}
	out, err := cmd.CombinedOutput()
	text := string(out)
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		text += fmt.Sprintf("[%d]\n", exit.ExitCode())
	} else if err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	return text
}

// alike are parts of the output that are different in every cluster, or that Varve puts in other words.
var alike = []struct {
	pattern *regexp.Regexp
	by      string
}{
	{regexp.MustCompile(`[0-9A-F]{16}_[0-9A-F]{8} / \(id:\d+ ver:\d+\)`), "ID_VERSION / (id:ID ver:VERSION)"},
	{regexp.MustCompile(`copy (\d+): \d+\.\d+\.\d+\.\d+:\d+ `), "copy $1: ADDRESS "},
	{regexp.MustCompile(`/[^ >]*/mnt/`), "MNT/"},
	// Drop the repeated path and the errno's name, and keep the error's text.
	{regexp.MustCompile(`: realpath error on \(.*\): E[A-Z]+ \((.*)\)`), ": $1"},
}

func normal(text string) string {
	text = strings.ReplaceAll(text, "\r", "") // a progress bar leaves carriage returns
	for _, a := range alike {
		text = a.pattern.ReplaceAllString(text, a.by)
	}
	// Stored sizes differ from those of MooseFS, so compare only the position of the number.
	return sizes.ReplaceAllStringFunc(text, func(line string) string { return line[:10] + strings.Repeat("#", len(line)-10) })
}

var sizes = regexp.MustCompile(`(?m)^ (size|realsize):.*$`)

func TestMooseFSTools(t *testing.T) {
	needTool(t, "setpriv")
	files, err := filepath.Glob("../../../cmd/varve/internal/moosefs/testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no recorded answers: %v", err)
	}
	if real := os.Getenv("VARVE_RECORD_MOOSEFS"); real != "" {
		for _, file := range files {
			all := readRecorded(t, file)
			dir := emptyIn(t, real, file)
			for i := range all {
				all[i].answer = normal(shellIn(t, dir, os.Getenv("PATH"), all[i].command))
			}
			writeRecorded(t, file, all)
		}
		return
	}
	c := start(t, "--servers", "3", "--goal", "2")
	for _, dir := range []string{filepath.Dir(c.mnt), filepath.Dir(filepath.Dir(c.mnt))} {
		if err := os.Chmod(dir, 0o755); err != nil { // else only root may enter
			t.Fatal(err)
		}
	}
	path := mooseLinks(t) + ":" + os.Getenv("PATH")
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			dir := emptyIn(t, c.mnt, file)
			for _, r := range readRecorded(t, file) {
				if got := normal(shellIn(t, dir, path, r.command)); got != r.want() {
					t.Errorf("%s\n%swant\n%s", r.command, got, r.want())
				}
			}
		})
	}
}

// emptyIn makes the directory for the commands of a file. Its name is a part of some answers.
func emptyIn(t *testing.T, parent, file string) string {
	t.Helper()
	dir := filepath.Join(parent, strings.TrimSuffix(filepath.Base(file), ".txt"))
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

// mooseLinks makes a directory with links of all names of MooseFS that manual pages exist for, and a copy of the
// program that every user may run.
func mooseLinks(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "varve-links-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	binary, err := os.ReadFile(program)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "varve"), binary, 0o755)
	}
	if err == nil {
		err = os.Chmod(dir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	pages := t.TempDir()
	if out, err := exec.Command(program, "man", pages).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	names, err := filepath.Glob(filepath.Join(pages, "man?", "mfs*"))
	if err != nil || len(names) == 0 {
		t.Fatalf("no manual pages: %v", err)
	}
	for _, name := range names {
		name, _, _ = strings.Cut(filepath.Base(name), ".")
		if err := os.Symlink("varve", filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}
