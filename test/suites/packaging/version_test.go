// Package packaging tests the scripts in packaging/ that can go wrong without being noticed.
package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varvefs/varve/test/rig/process"
)

// TestVersionsSort: each version is newer for dpkg than those that were built before it.
func TestVersionsSort(t *testing.T) {
	process.Need(t, "git", "dpkg")
	dir := t.TempDir()
	script, err := os.ReadFile("../../../packaging/version.sh")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(dir, "packaging"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "packaging/version.sh"), script, 0o755); err != nil {
		t.Fatal(err)
	}
	run := func(name string, args ...string) string {
		t.Helper()
		cmd := exec.Command(name, args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a", "GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %v: %v\n%s", name, args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	run("git", "init", "-q")
	run("git", "add", ".")
	commit := func(at string) {
		t.Setenv("GIT_COMMITTER_DATE", at)
		run("git", "commit", "-q", "--allow-empty", "-m", at)
	}
	changes, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	_, newest, _ := strings.Cut(string(changes), "\n## ")
	next, _, _ := strings.Cut(newest, ",")
	versions := []string{"0.0.0+20261231000000.g55a8a8e"} // the form that packages had up to 0.3.0
	built := func(want string) {
		t.Helper()
		v := run("packaging/version.sh")
		if head, _, _ := strings.Cut(v, ".g"); head != want {
			t.Errorf("got version %s, want %s", v, want)
		}
		versions = append(versions, v)
	}
	commit("2026-01-02T03:04:05Z")
	built(next + "~git20260102030405")
	commit("2026-11-02T03:04:05+01:00")
	built(next + "~git20261102020405")
	run("git", "tag", "v"+next)
	built(next)
	run("git", "tag", "v1.2.0-rc1")
	built("1.2.0~rc1")
	commit("2026-11-03T03:04:05Z")
	built("1.2.0~rc1+1")
	run("git", "tag", "v1.2.0-rc2")
	run("git", "tag", "v1.2.0")
	built("1.2.0")
	for range 10 {
		commit("2026-11-04T03:04:05Z")
	}
	built("1.2.0+10")
	run("git", "tag", "v1.2.1")
	built("1.2.1")
	for i := range versions[1:] {
		run("dpkg", "--compare-versions", versions[i], "lt", versions[i+1])
	}
}
