package mount

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOptionsThatMountDrops(t *testing.T) {
	fstab := filepath.Join(t.TempDir(), "own.fstab")
	lines := "# m:/ /mnt/a\\040b varve exec\nother:/ /mnt/a\\040b varve exec\nm:/ /mnt/c varve exec\nm:/\t/mnt/a\\040b/ varve _netdev,suid,dev 0 0\n"
	if err := os.WriteFile(fstab, []byte(lines), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Setenv("LIBMOUNT_FSTAB", fstab)
	for args, want := range map[string]string{
		"-t varve -o suid,dev m:/ DIR":            "suid,dev",
		"m:/ DIR -t varve -vosuid --options=dev":  "suid,dev",
		"-t varve m:/ DIR":                        "",
		"-t varve --source m:/ --target=DIR":      "",
		"-t varve -o defaults m:/ DIR":            "",
		"-o suid,dev,nosuid m:/ DIR":              "dev",
		"-o nosuid --options suid m:/ DIR":        "suid",
		"DIR":                                     "suid,dev",
		"-a -t varve -O _netdev":                  "suid,dev",
		"-o nodev DIR":                            "suid",
		"-o remount,exec DIR":                     "suid,dev,exec",
		"-T /dev/null DIR":                        "",
		"--fstab " + filepath.Dir(fstab) + " DIR": "suid,dev",
	} {
		call := parseMountCall(strings.Fields(args))
		if got := strings.Join(dropped(call.typedOptions("m:/", "/mnt/a b")), ","); got != want {
			t.Errorf("mount %s: %q, want %q", args, got, want)
		}
	}
}
