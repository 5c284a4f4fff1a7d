package system

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestClassCommands uses 'varve class' and the tools of MooseFS 4 through a mount, without the key, as root and as a
// user. TestMooseFSTools has those of MooseFS 3.
func TestClassCommands(t *testing.T) {
	needTool(t, "setpriv")
	c := start(t, "--servers", "3", "--goal", "2")
	for _, dir := range []string{filepath.Dir(c.mnt), filepath.Dir(filepath.Dir(c.mnt))} {
		if err := os.Chmod(dir, 0o755); err != nil { // else only root may enter
			t.Fatal(err)
		}
	}
	path := mooseLinks(t) + ":" + os.Getenv("PATH")
	// Each step is a command and parts of its output. The command must succeed unless one part is "[1]".
	for _, step := range [][]string{
		{"mkdir d && head -c 1M /dev/urandom >d/f && sync d/f && chown -R 1234 d && touch roots"},
		{"varve class create three '3(ssd|hdd)' --archive 1 --archive-after 30d", "3ssd|hdd  yes", "30d after mtime"},
		{"varve class create tapes 2tape --mode strict", "2tape mode=strict  NO", "class tapes cannot be met"},
		{"varve class create locked 2 --admin-only", "admin only"},
		{"varve class create three 2", "already", "[1]"},
		{"varve class create wrong '2(ssd'", "\n    2(ssd\n         ^\n", "[1]"},
		{"user varve class create mine 2", "by root", "[1]"},
		{"user varve class list", "three", "tapes"},

		{"user varve class set -r -n three d", "three can be met", "1.0 MiB will be copied", "archive (30d", "dry run"},
		{"head -c 2M /dev/urandom >fresh && varve class set -n three fresh", "with 2.0 MiB; 2.0 MiB will be copied"},
		{"user varve class get d/f", "d/f: 2\n"},
		{"user varve class set -r tapes d", "cannot be met", "--force", "[1]"},
		{"user varve class set locked d/f", `class "locked" is admin-only`, "ask an administrator", "[1]"},
		{"user mfssetsclass locked d/f", `Operation not permitted: class "locked" is admin-only`, "[1]"},
		{"user varve class set -r locked d", "class is admin-only: 2; ask an administrator"},
		{"user varve class set three roots", "not permitted", "[1]"},
		{"user varve class set Three d", "there are 1 to 9, three, tapes, locked", "[1]"},
		{"user varve class set -r --json three d", `"changed":2`},
		{"user touch d/new && varve class get -r d | tr -s ' '", "files with class three: 2\n"},
		{"varve class list three | tr -s ' '", "three 2 1 keep"},
		{"user varve class list | tr -s ' '", "three - - keep", "\n3 - - keep"},
		{"user varve class set -n --json three d", `"files":0,"dirs":0,"chunks":0,"size":0`},
		{"mkdir bound && unshare -m sh -c 'mount --bind d bound && varve class list -M bound three && " +
			"varve class set -n --json three bound' | tr -s ' '", "three - - keep", `"use_hidden":true`},
		{"varve goal get d/f && varve goal get --json d", "d/f: 3 (class three)\n", `"goal":3,"class":"three"`},
		{"varve goal copy d/f roots", "use 'varve class set'", "[1]"},
		{"until varve checkfile d/f | grep -q 'with 3 copies'; do sleep 0.1; done"},
		{"user varve class archive set d/f && varve class archive get d", "d: 1 archived, 1 not archived"},
		{"varve fileinfo d/f", "goal 1 (class three, state archive)"},
		{"varve fileinfo d/f", ") host "},
		{"varve class remove three", "in use", "[1]"},

		{"varve class create cold 1 --archive 3 && mkdir q && head -c 4M /dev/zero >q/f && sync q/f && " +
			"varve quota set --realsize 10MiB q"},
		{"varve class set -r -n cold q", "quota of /q will refuse it: the class needs 4.0 MiB more", "2.0 MiB are left"},
		{"varve class set -r cold q", "the quota is used up", "[1]"},
		{"rm q/f && varve class set cold q && head -c 9M /dev/zero >q/g", "quota exceeded", "[1]"},
		{"sync q/g && n=$(stat -c %s q/g) && ((3*n <= 10<<20 && n >= 3<<20)) && " +
			"varve dirinfo q | grep -E \"realsize: +$((3*n))$\""},

		{"mfscreatesclass -K '2{ssd}/[RACK]:l' -A '*' -d 36 -o CR -s 1000 -T '*' -t 2 -p 5 four", "four: ok", "priority"},
		{"cd / && mfsmodifysclass -M $OLDPWD -T - -a 1 four", "admin_only: YES", "arch_labels: * ; arch_delay: 1d 12h"},
		{"mfscreatesclass -K 2 -A @4+1 coded && mfslistsclass -l coded", "is kept in 2 copies", "arch_labels: @4+1"},
		{"mfsclonesclass four five && mfsrenamesclass five six", "clone four->five: ok", "move five->six: ok"},
		{"mfslistsclass -i 'S*'", "six\n"},
		{"mfslistsclass -l -M . >v4 && mfslistsclass -l >v3 && varve class list --json >json"},
		{"for f in v3 v4; do mfsdeletesclass six tapes && mfsimportsclass <$f && " +
			"mfslistsclass -l | sort | cmp - <(sort v3) || exit; done",
			"storage class six has been created", "storage class three already exists - ignoring"},
		{"varve class change six 1 && varve class import --replace json && mfslistsclass -l | sort | cmp - <(sort v3)",
			"class six is replaced"},
	} {
		got := shellIn(t, c.mnt, path, step[0])
		for _, want := range step[1:] {
			if !strings.Contains(got, want) {
				t.Errorf("%s\n%swant %q", step[0], got, want)
			}
		}
		if strings.HasSuffix(got, "]\n") && step[len(step)-1] != "[1]" {
			t.Fatalf("%s\n%s", step[0], got)
		}
	}
	if out := c.varve("class", "list", "six"); !strings.Contains(out, "2ssd apart=rack mode=loose") {
		t.Errorf("with the key:\n%s", out)
	}
}
