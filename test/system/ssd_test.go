package system

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

// TestSSDLostInACrash: of two copies only those that were being written are made again. A file with one is named.
func TestSSDLostInACrash(t *testing.T) {
	c := newCluster(t, "--servers", "2", "--goal", "2", "--limit", "256MiB")
	c.UseSSDs()
	c.up()
	c.sh(`mkdir $M/one; for i in 1 2 3 4; do seq 20000 > $M/old$i; done`)
	c.varve("goal", "set", "1", c.mnt+"/one")
	c.sh(`for i in 1 2 3 4; do seq 20000 > $M/one/old$i; done`)
	c.down() // the chunkservers learn that these leases have ended
	c.up()

	synced := bytes.Repeat([]byte("new\n"), 1024)
	var files []*os.File
	for _, name := range []string{"log", "one/log"} {
		f, err := os.Create(filepath.Join(c.mnt, name))
		c.must(err)
		defer f.Close()
		_, err = f.Write(synced)
		c.must(err)
		c.must(f.Sync())
		files = append(files, f)
	}
	var victim wire.ServerStatus
	for _, s := range c.status().Servers {
		if strings.Contains(c.varve("fileinfo", files[1].Name()), s.Addr) {
			victim = s
		}
	}
	name := filepath.Base(victim.Disks[0].Path)
	c.stop(name)
	c.must(os.Rename(c.SSD(name), c.SSD("lost")))
	c.must(os.Mkdir(c.SSD(name), 0o700))
	c.kill(name)
	for _, f := range files {
		c.must(f.Close())
	}

	c.must(c.AwaitStatus(nil, time.Minute, "all but one file are whole", func(s *wire.Status) bool {
		return strings.Contains(strings.Join(s.Problems, " "), "without the log on its SSD") && s.Safe == wire.LevelLost &&
			s.Chunks.Missing == 1 && replicatedBytes(victim.HTTP) > 0
	}))
	if n := replicatedBytes(victim.HTTP); n != len(synced) {
		t.Errorf("%d bytes were copied, want %d", n, len(synced))
	}
	if out, _ := c.try("missing"); strings.Count(out, "/one/log") != 1 || strings.Contains(out, "/old") {
		t.Errorf("varve missing:\n%s", out)
	}
	c.varve("filerepair", files[1].Name())
	c.sh(`cat $M/one/log > /dev/null`)
	c.healed(time.Minute)
	c.down()
	c.up()
	c.sh(`for f in $M/old? $M/one/old?; do seq 20000 | cmp - $f; done; cat $M/one/log > /dev/null`)
	if got, err := os.ReadFile(files[0].Name()); err != nil || !bytes.Equal(got, synced) {
		t.Errorf("the file with two copies has %d bytes; error: %v", len(got), err)
	}
}

// TestRepairAfterLostWrites: the mount has given up a write that nobody has synced. Reads work at once, and fsync reports it.
func TestRepairAfterLostWrites(t *testing.T) {
	c := newCluster(t, "--servers", "1", "--goal", "1", "--limit", "256MiB")
	c.UseSSDs()
	c.up()
	path, page := filepath.Join(c.mnt, "log"), bytes.Repeat([]byte("new\n"), 1024)
	f, err := os.Create(path)
	c.must(err)
	defer f.Close()
	_, err = f.Write(page)
	c.must(errors.Join(err, f.Sync()))
	name := filepath.Base(c.status().Servers[0].Disks[0].Path)
	c.stop(name)
	_, err = f.Write(page)
	c.must(err)
	c.must(os.Rename(c.SSD(name), c.SSD("lost")))
	c.must(os.Mkdir(c.SSD(name), 0o700))
	c.kill(name)
	c.must(c.AwaitStatus(nil, time.Minute, "the file is named", func(s *wire.Status) bool {
		out, _ := c.try("missing")
		return s.Safe == wire.LevelLost && strings.Contains(out, "/log")
	}))
	_ = f.Close() // as if its program were killed

	c.varve("filerepair", path)
	later, err := os.Open(path)
	c.must(err)
	defer later.Close()
	if _, err := io.ReadAll(later); err != nil {
		t.Errorf("the first read: %v", err)
	}
	if err := later.Sync(); !errors.Is(err, syscall.EIO) {
		t.Errorf("fsync returns %v, want EIO", err)
	}
}

var replicatedMetric = regexp.MustCompile(`(?m)^varve_chunkd_replicated_bytes_total (\d+)`)

// replicatedBytes is what a chunkserver has copied from others since its start; 0 if it does not answer.
func replicatedBytes(addr string) (n int) {
	answer, err := http.Get(fmt.Sprintf("http://%s/metrics", addr))
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	if m := replicatedMetric.FindSubmatch(text); m != nil {
		n, _ = strconv.Atoi(string(m[1]))
	}
	return n
}
