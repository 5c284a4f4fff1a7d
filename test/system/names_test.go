package system

import (
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

// TestNamesNotUTF8 passes two names that differ in one byte of Latin-1 through the tools, the mount and the master.
func TestNamesNotUTF8(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1")
	c.sh(`varve() { ` + strconv.Quote(program) + ` "$@"; }
cd "$M"; a=$'M\xfcller' b=$'M\xf6ller'
mkdir src dst "$a"; echo one > "src/$a"; echo two > "src/$b"
varve snapshot -o src/* dst; diff -r src dst
varve snapshot "src/$a" "$a/$b"; cmp "src/$a" "$a/$b"
varve rmsnapshot "dst/$a"; [ "$(echo dst/*)" = "dst/$b" ]
varve goal get --json "$a" | grep -F '"name":"M\udcfcller"'
varve filepaths "$a/$b" | grep -Fx "$a/$b"
rm "src/$a" "src/$b"
varve trash list --json src | grep -F 'src/M\udcf6ller'
varve trash restore "src/$a"; [ "$(cat src/*)" = one ]
varve trash purge "src/$b"; fails test -e ".trash/src/$b"
varve quota set --inodes 10 "$a"; varve quota list --json . | grep -F '/M\udcfcller"'`)
	if out := c.varve("goal", "get", "--json", "varve:/M\xfcller"); !strings.Contains(out, `varve:/M\udcfcller"`) {
		t.Errorf("without a mount: %s", out)
	}
	reply, err := http.Get(c.webAddr() + "/api/quotas")
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()
	if text, err := io.ReadAll(reply.Body); err != nil || !strings.Contains(string(text), `/M\udcfcller"`) {
		t.Errorf("/api/quotas: %s, %v", text, err)
	}
}
