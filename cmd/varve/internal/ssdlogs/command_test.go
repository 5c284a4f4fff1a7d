package ssdlogs

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/segment"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// kinds make an empty SSD.
var kinds = map[string]func(*testing.T) string{
	"directory": func(t *testing.T) string { return t.TempDir() },
	"device": func(t *testing.T) string {
		path := filepath.Join(t.TempDir(), "device")
		must(t, errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 16<<20)))
		return path
	},
}

// use opens an SSD as a chunkserver does.
func use(t *testing.T, path string) engine.Disk {
	t.Helper()
	d, err := open.Open(path, open.POSIX, slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// crashed leaves a log with one payload on an SSD for each disk, and returns what the disks know of them.
func crashed(t *testing.T, path string, disks ...uint64) (wanted []wal.Wanted) {
	t.Helper()
	d := use(t, path)
	for _, disk := range disks {
		l, err := wal.New(d, wal.MinSize).Create(disk, 1, nil)
		must(t, err)
		op, _ := l.Begin(1, len("synced"), func(p []byte) { copy(p, "synced") })
		op.Err = engine.Do(l.File(), op.Kind, op.Buf, op.Off)
		must(t, l.End(op))
		wanted = append(wanted, wal.Wanted{Disk: disk, ID: l.ID(), Durable: l.Durable(), From: 1})
	}
	must(t, d.Close())
	return wanted
}

// run runs 'varve ssd', and fails unless its output or error has a text.
func run(t *testing.T, succeeds bool, want string, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	c := Command()
	c.SilenceUsage = true
	c.SetOut(&out)
	c.SetErr(&out)
	c.SetArgs(args)
	if err := c.Execute(); (err == nil) != succeeds || !strings.Contains(out.String(), want) {
		t.Fatalf("%v: error %v, and no %q in\n%s", args, err, want, &out)
	}
	return out.String()
}

func wantDisks(t *testing.T, path string, want ...string) {
	t.Helper()
	var rows []listed
	must(t, json.Unmarshal([]byte(run(t, true, "", "list", "--json", path)), &rows))
	var got []string
	for _, r := range rows {
		if got = append(got, strings.TrimLeft(r.Disk, "0")); r.Records != 2 || r.Size != wal.MinSize {
			t.Errorf("%+v", r)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s has the logs %v, want %v", path, got, want)
	}
}

func TestCopy(t *testing.T) {
	for fromKind, newFrom := range kinds {
		for toKind, newTo := range kinds {
			t.Run(fromKind+" to "+toKind, func(t *testing.T) {
				from, to := newFrom(t), newTo(t)
				run(t, true, "has no logs", "list", to)
				wanted, kept := crashed(t, from, 0xa, 0xb, 0xc), crashed(t, to, 0xb)
				run(t, false, "no log of disk 000000000000000d", "copy", from, to, "a", "d")
				run(t, true, "000000000000000a is copied", "copy", from, to, "wal-000000000000000a")
				wantDisks(t, to, "a", "b")
				out := run(t, false, "another log of disk 000000000000000b", "copy", from, to)
				if !strings.Contains(out, "a is there already") || !strings.Contains(out, "c is copied") {
					t.Error(out)
				}
				wantDisks(t, from, "a", "b", "c")
				logs := wal.New(use(t, to), 0)
				for _, w := range []wal.Wanted{wanted[0], kept[0], wanted[2]} {
					if got, err := logs.Read(w); err != nil || len(got) != 1 || string(got[0]) != "synced" {
						t.Errorf("the log of disk %x: %q, %v", w.Disk, got, err)
					}
				}
			})
		}
	}
}

func TestWhileChunkserversRun(t *testing.T) {
	for kind, newSSD := range kinds {
		t.Run(kind, func(t *testing.T) {
			from, dir, device := newSSD(t), kinds["directory"](t), kinds["device"](t)
			crashed(t, from, 0xa)
			for _, path := range []string{from, dir, device} {
				use(t, path)
			}
			run(t, false, "name the disks", "copy", from, dir)
			run(t, false, "stop the chunkserver", "copy", from, device, "a")
			run(t, true, "is copied", "copy", from, dir, "a")
			if files, err := os.ReadDir(dir); err != nil || len(files) != 2 {
				t.Errorf("the directory has %v, want the lock and the log; error: %v", files, err)
			}
		})
	}
}

func TestRemove(t *testing.T) {
	for kind, newSSD := range kinds {
		t.Run(kind, func(t *testing.T) {
			path := newSSD(t)
			crashed(t, path, 0xa, 0xb)
			run(t, false, "last synced writes", "remove", path, "a")
			run(t, false, "no ID of a disk", "remove", "--force", path, "../wal-a")
			wantDisks(t, path, "a", "b")
			run(t, true, "is removed", "remove", "--force", path, "a")
			wantDisks(t, path, "b")
		})
	}
}

func TestWhatIsNoSSDStaysAsItIs(t *testing.T) {
	from, store, other := t.TempDir(), t.TempDir(), kinds["device"](t)
	crashed(t, from, 0xa)
	data := bytes.Repeat([]byte("data"), 4<<20)
	must(t, errors.Join(os.WriteFile(filepath.Join(store, segment.SuperblockName), nil, 0o600), os.WriteFile(other, data, 0o600)))
	run(t, false, "a store of chunks", "copy", from, store)
	run(t, false, "neither a directory nor the device of an SSD", "copy", from, other)
	run(t, false, "no such file", "copy", from, filepath.Join(store, "typo"))
	if got, err := os.ReadFile(other); err != nil || !bytes.Equal(got, data) {
		t.Errorf("the file has changed; error: %v", err)
	}
	must(t, os.WriteFile(filepath.Join(from, "wal-0000000000000001"), make([]byte, wal.MinSize), 0o600))
	run(t, true, "it has no record", "list", from)
	run(t, false, "000000000000000a is copied", "copy", from, t.TempDir())
}

func TestCopyBelongsToTheChunkserver(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give a file away")
	}
	from, to := t.TempDir(), t.TempDir()
	crashed(t, from, 0xa)
	must(t, os.Chown(to, 123, 456))
	run(t, true, "is copied", "copy", from, to)
	var st syscall.Stat_t
	must(t, syscall.Stat(filepath.Join(to, "wal-000000000000000a"), &st))
	if st.Uid != 123 || st.Gid != 456 || st.Mode&0o7777 != 0o600 {
		t.Errorf("owner %d:%d, mode %o", st.Uid, st.Gid, st.Mode)
	}
}
