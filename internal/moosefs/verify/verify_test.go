package verify

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestEachKindOfDifference(t *testing.T) {
	dir := t.TempDir()
	script := exec.Command("sh", "-ec", `mkdir -p a/d; cd a; for f in bytes mode size gone type d/same one two; do echo x > $f; done
		ln d/same twin; ln -s x link; find . -exec touch -h -d @5 {} +; cd ..; cp -a a b; cd b
		echo y > bytes; chmod 700 mode; echo >> size; mv gone new; rm type; mkdir type; ln -f one two; ln -f ../a/one ../one
		ln -f ../a/two ../two; ln -sf y link; find . -exec touch -h -d @5 {} +`)
	script.Dir = dir
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	var got []string
	j := Job{From: dir + "/a", To: dir + "/b", Sample: 1, Report: func(path, what string) {
		if what == "has other hard links" { // at either name
			path = "one or two"
		}
		got = append(got, path+" "+what[:min(len(what), 8)])
	}}
	if err := j.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	slices.Sort(got)
	const want = "bytes has othe, gone is only , link has anot, mode has mode, new is only , one or two has othe, size has mode, type is of an"
	if strings.Join(got, ", ") != want {
		t.Error(strings.Join(got, ", "))
	}
}

func TestACLWithoutMask(t *testing.T) {
	const version, owner, noMask = "\x02\x00\x00\x00", "\x01\x00\x07\x00\xff\xff\xff\xff", "\x10\x00\xff\xff\xff\xff\xff\xff"
	if sortedACL([]byte(version+owner+noMask)) != sortedACL([]byte(version+owner)) {
		t.Error("they differ")
	}
}
