package system

import (
	"crypto/sha256"
	"fmt"
	"hash/maphash"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// What released versions have stored: NAME.tar.gz is the directory of a 'varve up' that was killed, NAME.txt
// what was in its mount and, from 0.2.0 on, NAME.trash.json what was in its trash. They are made by
//
//	VARVE_RELEASE=NAME go test -tags giouring -ldflags=-checklinkname=0 -timeout 20m -run TestMakeReleased ./test/suites/system
//
// with the program of that commit or tag, and are never changed afterwards.
const releasedDir = "testdata/released"

// TestReleased opens what each released version has stored.
func TestReleased(t *testing.T) {
	for _, name := range releases(t, ".tar.gz") {
		t.Run(filepath.Base(name), func(t *testing.T) {
			c := openReleased(t, name)
			stays, gone, _ := strings.Cut(readText(t, name+".txt"), inTrash)
			compareListings(t, stays, c.listing())
			if gone != "" {
				c.varve("trash", "restore", filepath.Join(c.mnt, "gone"))
				compareListings(t, gone, c.listingOf("gone"))
			}
		})
	}
}

// TestReleasedSettings checks what a listing does not show: quotas, flags, shared chunks, holes and the history.
// It does so again after a restart, when this version has written an image.
func TestReleasedSettings(t *testing.T) {
	for _, name := range releases(t, trashSuffix) {
		t.Run(filepath.Base(name), func(t *testing.T) {
			c := openReleased(t, name)
			c.tools("varve inspect history " + filepath.Join(c.Dir, "master/history") + " | grep cluster")
			for range 2 {
				c.tools(`for where in image changelog; do cd "$M/set/$where"` + checkSettings + `; done`)
				c.down()
				c.up()
			}
			if log := readText(t, filepath.Join(c.Dir, "master.log")); strings.Contains(log, "figures of the past") {
				t.Errorf("the master has not read all of the history:\n%s", log)
			}
			c.tools(`for where in image changelog; do cd "$M/set/$where"
  before=$(cat shared changed punched | cksum)
  echo again | dd of=original conv=notrunc,fsync status=none
  [ "$(for copy in shared changed punched; do dd if=$copy iflag=direct bs=1M status=none; done | cksum)" = "$before" ]
done`)
		})
	}
}

// checkSettings looks at what fillSettings has made.
const checkSettings = `
quota() { varve quota get --json "$@" | tr -d ' \n'; }
quota limited | grep '"soft":{"size":1073741824},"hard":{"inodes":2,"length":1000000},"grace_seconds":259200'
(fails touch limited/third) 2>&1 | grep 'Disk quota exceeded'
quota --user $(stat -c %u limited/first) . | grep '"used":{"inodes":1,"length":2,.*"hard":{"inodes":77}'
quota --group $(stat -c %g limited/first) . | grep '"used":{"inodes":1,"length":2,.*"hard":{"inodes":88}'
for flag in immutable appendonly undeletable noowner; do varve flags get $flag | grep -w $flag; done
for flag in immutable appendonly undeletable; do (fails rm -f $flag) 2>&1 | grep 'not permitted'; done
varve flags get shared | grep -w snapshot
varve fileinfo shared | grep -w shared
varve trashtime get --json limited | grep -w 604800
[ $(du -k punched | cut -f1) -lt $(du -k original | cut -f1) ]`

// releases are the paths, without their ending, of the releases that have a file with this ending.
func releases(t *testing.T, ending string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(releasedDir, "*"+ending))
	if err != nil || len(names) == 0 {
		t.Fatalf("no data of released versions: %v", err)
	}
	for i := range names {
		names[i] = strings.TrimSuffix(names[i], ending)
	}
	return names
}

// openReleased runs this version on a copy of the data of a release.
func openReleased(t *testing.T, name string) *cluster {
	t.Helper()
	c := newCluster(t, releasedArgs...)
	c.unpack(name + ".tar.gz")
	c.adoptIntents()
	c.up()
	return c
}

// tools runs a script in the mount point, with the command varve defined.
func (c *cluster) tools(script string) string {
	c.t.Helper()
	return c.sh(fmt.Sprintf("varve() { %q \"$@\"; }\ncd \"$M\"\n%s", program, script))
}

func readText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// inTrash separates the existing files from the removed ones in a release's listing.
const inTrash = "\nin the trash:\n"

// releasedArgs make a small cluster.
var releasedArgs = []string{"--servers", "1", "--goal", "1", "--limit", "128MiB"}

// adoptIntents gives this mount point the intent log of the killed mount, whose mount point was another.
func (c *cluster) adoptIntents() {
	c.t.Helper()
	logs, err := filepath.Glob(filepath.Join(c.Dir, "mount", "*.intents"))
	if err != nil || len(logs) != 1 {
		c.t.Fatalf("intent logs %v, %v", logs, err)
	}
	if err := os.Rename(logs[0], filepath.Join(c.Dir, "mount", url.PathEscape(c.mnt)+".intents")); err != nil {
		c.t.Fatal(err)
	}
}

func compareListings(t *testing.T, want, got string) {
	t.Helper()
	a, b := strings.Split(want, "\n"), strings.Split(got, "\n")
	for _, l := range a {
		if !slices.Contains(b, l) {
			t.Errorf("it was:  %s", l)
		}
	}
	for _, l := range b {
		if !slices.Contains(a, l) {
			t.Errorf("it is:   %s", l)
		}
	}
}

// listing returns a line for each name in the mount, with the results of stat, readlink, listxattr and read.
func (c *cluster) listing() string { return c.listingOf("") }

// listingOf is listing for a name and what is below it.
func (c *cluster) listingOf(name string) string {
	c.t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(filepath.Join(c.mnt, name), func(path string, _ fs.DirEntry, err error) error {
		if err == nil {
			all.WriteString(c.describe(strings.TrimPrefix(path[len(c.mnt):], "/")))
		}
		return err
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return all.String()
}

func (c *cluster) describe(name string) string {
	c.t.Helper()
	line, err := describe(filepath.Join(c.mnt, name))
	if err != nil {
		c.t.Fatal(err)
	}
	return fmt.Sprintf("%q %s\n", name, line)
}

// sums caches the SHA-256 of large files, keyed by a much faster hash, since all releases have the same sparse files.
var (
	sums     = map[uint64][]byte{}
	sumsSeed = maphash.MakeSeed()
)

func sumOfFile(path string, size int64) ([]byte, error) {
	h := sha256.New()
	if size < 32<<20 {
		err := readInto(h, path, 0, 32<<10)
		return h.Sum(nil), err
	}
	var fast maphash.Hash
	fast.SetSeed(sumsSeed)
	err := readInto(&fast, path, unix.O_DIRECT, 1<<20)
	if err == nil && sums[fast.Sum64()] == nil {
		fast.Reset()
		err = readInto(io.MultiWriter(h, &fast), path, unix.O_DIRECT, 1<<20)
		sums[fast.Sum64()] = h.Sum(nil)
	}
	return sums[fast.Sum64()], err
}

func readInto(w io.Writer, path string, flags, atOnce int) error {
	f, err := os.OpenFile(path, flags, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.CopyBuffer(w, struct{ io.Reader }{f}, make([]byte, atOnce)) // File.WriteTo ignores the buffer
	return err
}

func describe(path string) (string, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return "", err
	}
	st := info.Sys().(*syscall.Stat_t)
	line := fmt.Sprintf("mode=%o owner=%d:%d links=%d mtime=%d.%09d", st.Mode, st.Uid, st.Gid, st.Nlink, st.Mtim.Sec, st.Mtim.Nsec)
	switch {
	case info.Mode().IsRegular():
		sum, err := sumOfFile(path, st.Size)
		if err != nil {
			return "", err
		}
		line += fmt.Sprintf(" size=%d sha256=%x", st.Size, sum)
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(path)
		if err != nil {
			return "", err
		}
		return line + fmt.Sprintf(" target=%q", target), nil
	case info.Mode()&fs.ModeDevice != 0:
		line += fmt.Sprintf(" rdev=%d", st.Rdev)
	}
	names := make([]byte, 64<<10)
	n, err := unix.Llistxattr(path, names)
	if err != nil {
		return "", err
	}
	list := strings.Split(strings.TrimSuffix(string(names[:n]), "\x00"), "\x00")
	slices.Sort(list)
	for _, name := range list {
		if name == "" {
			continue
		}
		value := make([]byte, 64<<10)
		n, err := unix.Lgetxattr(path, name, value)
		if err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}
		line += fmt.Sprintf(" %s=%x", name, value[:n])
	}
	return line, nil
}
