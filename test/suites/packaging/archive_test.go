package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// shell runs a script in dir, with $PACKAGING as the directory of the scripts under test.
func shell(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	packaging, err := filepath.Abs("../../../packaging")
	if err != nil {
		t.Fatal(err)
	}
	const report = "trap 'echo \"this failed: $BASH_COMMAND\" >&2' ERR\n"
	c := exec.CommandContext(t.Context(), "bash", append([]string{"-euo", "pipefail", "-c", report + script, "bash"}, args...)...)
	c.Dir, c.Env = dir, append(os.Environ(), "PACKAGING="+packaging, "LC_ALL=C")
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// TestArchiveLeavesDirectories unpacks an archive with the documented command over a root whose directories are links,
// or have other modes than usual.
func TestArchiveLeavesDirectories(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/operating/deployment.md")
	if err != nil {
		t.Fatal(err)
	}
	options := regexp.MustCompile(`tar -C / (.*varve-\*-linux-amd64\.tar\.gz)`).FindSubmatch(manual)
	if options == nil {
		t.Fatal("docs/operating/deployment.md has no command that unpacks the archive")
	}
	shell(t, t.TempDir(), `
mkdir -p tree/usr/{bin,sbin,share/{man/man1,doc/varve,fish}}
echo program > tree/usr/bin/varve; ln -s ../bin/varve tree/usr/sbin/mount.varve
touch tree/usr/share/{man/man1/varve.1.gz,doc/varve/README.md,fish/varve.fish}
"$PACKAGING/archive.sh" tree varve-1 > varve-1-linux-amd64.tar.gz

mkdir -p root/{usr/{bin,share/doc/varve},opt/man/man1}; touch root/usr/bin/init
ln -s bin root/usr/sbin; ln -s ../../opt/man root/usr/share/man
chmod 2775 root/opt/man/man1; chmod 750 root root/usr/share/doc/varve; chmod 775 root/usr/bin
[ "$(id -u)" != 0 ] || chown 6:12 root/opt/man/man1 root/usr/share/doc
list() { find root \( -type d -o -type l \) ! -name fish ! -name mount.varve -printf '%p %y %m %U:%G\n' | sort; }
list > before
tar -C root `+string(options[1])+`
list | diff before -
ls root/usr/sbin/init root/opt/man/man1/varve.1.gz root/usr/share/fish/varve.fish
[ "$(cat root/usr/sbin/mount.varve)" = program ]`)
}
