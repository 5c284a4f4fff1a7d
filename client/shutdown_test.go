package client

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

// eventsOfFiles lists the events about files, a line for each.
func (c *cluster) eventsOfFiles(t *testing.T) (lines string) {
	list, err := c.admin().Events(bg, wire.EventsArgs{Kind: "files"})
	noError(t, err)
	for _, e := range list.Events {
		lines += string(e.Kind) + " " + e.Text + "\n"
	}
	return lines
}

// reboot gives the marks in a state directory the name that they have for a mount of the next boot.
func reboot(t *testing.T, dir string) {
	entries, err := os.ReadDir(dir)
	noError(t, err)
	for _, e := range entries {
		old := regexp.MustCompile(`^unsynced-[0-9a-f]{8}-`).ReplaceAllString(e.Name(), "unsynced-previous-")
		noError(t, os.Rename(filepath.Join(dir, e.Name()), filepath.Join(dir, old)))
	}
}

// Marks count after a reboot if the mount knew of the shutdown. After a power cut they may be outdated.
func TestLossesOfAShutdownAreNamed(t *testing.T) {
	cl, dir := startCluster(t, 1, true), t.TempDir()
	mount := func() *lineage {
		return cl.lineage(t, func(c *Config) { c.StateDir, c.Mount, c.Intents = dir, "/mnt", "" })
	}
	for _, name := range []string{"cut", "shutdown"} {
		l := mount()
		f := create(t, l.Client, name)
		noError(t, f.Sync(bg, false))
		cl.KillServer(0)
		if write(t, f, []byte("a"), 0); name == "shutdown" {
			l.StopDeferring()
			eventually(t, "the marks are kept", func() bool {
				kept, _ := filepath.Glob(dir + "/unsynced-kept-*")
				return len(kept) > 0
			})
		}
		l.kill()
		reboot(t, dir)
		cl.StartServer(0)
	}
	l := mount()
	eventually(t, "an event names the file", func() bool {
		return strings.Contains(cl.eventsOfFiles(t), `files-lost-writes "/shutdown"`+"\n")
	})
	if !l.heard.has("path=/mnt/shutdown ") || l.heard.has("path=/mnt/cut ") {
		t.Error(l.heard.String())
	}
}

// A client that ends in order leaves no lease that the master would take for unfinished work. An event of another client
// shows that the log is up to date.
func TestCleanEndNamesNoFile(t *testing.T) {
	cl := startCluster(t, 1, false)
	c := cl.connect(nil)
	noError(t, create(t, c, "empty").Close())
	create(t, c, "empty and open")
	write(t, create(t, c, "open"), make([]byte, 3<<20), 62<<20)
	noError(t, c.Close(bg))
	create(t, cl.connect(nil), "failed").Fail(ErrWritesLost)
	eventually(t, "the loss is named", func() bool { return strings.Contains(cl.eventsOfFiles(t), "/failed") })
	if got := cl.eventsOfFiles(t); got != `files-lost-writes "/failed"`+"\n" {
		t.Error(got)
	}
}
