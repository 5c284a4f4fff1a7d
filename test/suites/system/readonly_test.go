package system

import (
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

// mountReadOnly makes a directory read-only for all opens from now on.
func mountReadOnly(t *testing.T, dir string) {
	t.Helper()
	if err := syscall.Mount(dir, dir, "", syscall.MS_BIND, ""); err != nil {
		t.Skip("no bind mount: ", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	if err := syscall.Mount("", dir, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, ""); err != nil {
		t.Fatal(err)
	}
}

// TestDrainOfReadOnlyDisk: the only copies are on a disk that has become read-only after a crash. With the disk marked
// by * in chunkd.dirs, they are read, written to and drained, to another chunkserver or to another disk.
func TestDrainOfReadOnlyDisk(t *testing.T) {
	for _, to := range []string{"chunkserver", "disk"} {
		t.Run("to another "+to, func(t *testing.T) {
			c := start(t, "--servers", "1", "--goal", "1", "--limit", "256MiB")
			dying, dirs := t.TempDir(), []string(nil)
			s := c.ownChunkd(dying)
			var there []string
			for files := 0; len(there) < 3; files++ {
				c.sh(fmt.Sprintf(`seq 50000 > $M/f%d; sync $M/f%[1]d`, files))
				// The command is refused while the chunkserver is still reporting its chunks.
				out, _ := c.try("disk", "list", "--files", "--only-copy", s.addr+dying)
				there = regexp.MustCompile(`/f\d+`).FindAllString(out, -1)
			}
			writer := exec.Command("dd", "of="+c.mnt+there[0], "oflag=append,sync", "conv=notrunc", "bs=1M")
			lines, err := writer.StdinPipe()
			if err := errors.Join(err, writer.Start()); err != nil {
				t.Fatal(err)
			}
			defer func() { _ = writer.Process.Kill() }() // it has ended, unless the test fails
			fmt.Fprintln(lines, "before")
			c.sh(`until [ "$(tail -1 $M` + there[0] + `)" = before ]; do sleep 0.01; done; sync $M` + there[0])
			s.process.Kill()
			fmt.Fprintln(lines, "after") // the writer's chunk lease cannot end on the read-only disk
			mountReadOnly(t, dying)
			if s.process = nil; to == "disk" {
				dirs = []string{t.TempDir()}
			}
			s.configure(append(dirs, "*"+dying)...)
			s.start()
			c.until(time.Minute, "it is read", func() bool {
				return strings.Contains(c.varve("disk", "list"), "ok, read-only")
			})
			if err := errors.Join(lines.Close(), writer.Wait()); err != nil {
				t.Fatal(err)
			}
			c.says("can be removed", "disk", "drain", "--wait", s.addr+dying)

			s.stop() // after a restart the read-only disk has all its replicas again
			s.start()
			c.until(time.Minute, "it is empty again", func() bool {
				st := c.status()
				i := slices.IndexFunc(st.Servers, func(o wire.ServerStatus) bool { return o.Addr == s.addr })
				disk := st.Servers[i].Disks[len(dirs)]
				return disk.ReadOnly && disk.Chunks == 0 && disk.Used == 0
			})
			c.drainsAre(wire.DrainRemovable)
			if s.stop(); to == "disk" {
				s.process = nil
				s.configure(dirs...)
				s.start()
			}
			second := c.second()
			c.sh(`f=` + second + there[0] + `; { seq 50000; echo before; echo after; } | cmp - $f && rm $f`)
			c.sh(`for f in ` + second + `/f*; do seq 50000 | cmp - "$f"; done`)
		})
	}
}
