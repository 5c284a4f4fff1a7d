package system

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// TestNamesNotUTF8 passes two names that differ in one byte of Latin-1 through the tools, the mount and the master.
func TestNamesNotUTF8(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1")
	c.tools(`a=$'M\xfcller' b=$'M\xf6ller'
mkdir src dst "$a"; echo one > "src/$a"; echo two > "src/$b"
varve clone -o src/* dst; diff -r src dst
varve snapshot "src/$a" "$a/$b"; cmp "src/$a" "$a/$b"
varve rmclone "dst/$a"; [ "$(echo dst/*)" = "dst/$b" ]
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

// TestUsersOfADirectoryServer gives the tools a getent that knows users and groups which are not in /etc.
func TestUsersOfADirectoryServer(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1")
	c.tools(`B=` + t.TempDir() + `; PATH=$B:$PATH; ln -s ` + program + ` $B/mfstrashlist
cat > $B/getent <<'END'
#!/bin/sh
echo >> "$0.calls"; database=$1; shift
for key; do id=${key#ldap}; case $database in passwd) echo "ldap$id:*:$id:1:::" ;; group) echo "ldap$id:*:$id:" ;; esac; done
END
chmod +x $B/getent
processes() { [ $(wc -l < $B/getent.calls) = $1 ]; rm $B/getent.calls; }
for id in $(seq 700000 700049); do touch f$id; chown $id:$id f$id; done; rm f7*
varve trash list . | grep -c ldap7000 | grep -x 50; processes 1
mfstrashlist -l . | grep 'ldap700049 *ldap700049'; processes 2
varve trash restore --user ldap700007 .; [ "$(ls)" = f700007 ]
for id in 700001 700002 700003; do varve quota set --user ldap$id --inodes 5 .; varve quota set --group ldap$id --inodes 5 .; done
rm $B/getent.calls
varve quota list . | grep -Ec '^(user|group) ldap70000' | grep -x 6; processes 2`)
}
