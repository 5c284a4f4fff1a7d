package open

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varvefs/varve/engine"
)

func TestMediumFromKernel(t *testing.T) {
	root := t.TempDir()
	numbers := map[string]string{"/btrfs/x": "0:40", "/btrfs/tmp": "0:41", "/fuse/image": "0:42"}
	files := map[string]string{
		"proc/self/mounts": "/dev/nvme0n1 / ext4 rw 0 0\n/dev/sda1 /btrfs btrfs rw 0 0\ntmpfs /btrfs/tmp tmpfs rw 0 0\nhdd /fuse fuse rw 0 0\n",
	}
	for name, attrs := range map[string]string{
		"sda": "queue/rotational=1 device/vendor=ATA", "sda/sda1": "partition=1", "nvme0n1": "queue/rotational=0",
		"sdb": "queue/rotational=1 device/vendor=QEMU", "vda": "queue/rotational=1 device/driver=->../virtio_blk",
		"vda/vda1": "partition=1", "md0": "queue/rotational=0 slaves/a=->../../sda/sda1 slaves/b=->../../nvme0n1",
		"dm-0": "queue/rotational=0 slaves/md0=->../../md0", "dm-1": "queue/rotational=1 slaves/vda1=->../../vda/vda1",
		"loop0": "queue/rotational=1 loop/backing_file=/dev/vda1", "loop1": "queue/rotational=1 loop/backing_file=/fuse/image",
		"virtio2/host0/block/sdc": "queue/rotational=1 device/vendor=NUTANIX", "VMBUS:01/host0/block/sdd": "queue/rotational=1",
		"loop2": "queue/rotational=1 loop/backing_file=/dev/loop2",
	} {
		base := filepath.Base(name)
		numbers["/dev/"+base], files["sys/dev/block/"+base] = base, "->../../devices/"+name
		for a := range strings.FieldsSeq(attrs) {
			attr, text, _ := strings.Cut(a, "=")
			files[filepath.Join("sys/devices", name, attr)] = text
		}
	}
	for name, text := range files {
		path := filepath.Join(root, name)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if target, link := strings.CutPrefix(text, "->"); link {
			err = errors.Join(err, os.Symlink(target, path))
		} else {
			err = errors.Join(err, os.WriteFile(path, []byte(text+"\n"), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	k := kernel{root: root, deviceOf: func(path string) (string, error) {
		if n, ok := numbers[path]; ok {
			return n, nil
		}
		return "", fs.ErrNotExist
	}}
	for want, paths := range map[engine.Medium]string{
		engine.HDD: "/dev/sda /dev/sda1 /dev/md0 /dev/dm-0 /dev/loop1 /dev/loop2 /btrfs/x",
		engine.SSD: "/dev/nvme0n1 /dev/sdb /dev/sdc /dev/sdd /dev/vda1 /dev/dm-1 /dev/loop0 /btrfs/tmp /fuse/image",
	} {
		for path := range strings.FieldsSeq(paths) {
			if m, why := k.mediumAt(path, 0); m != want || why == "" {
				t.Errorf("%s is %v (%s), want %v", path, m, why, want)
			}
		}
	}
}

func TestMediumFromSetting(t *testing.T) {
	for _, want := range []engine.Medium{engine.HDD, engine.SSD} {
		if m, _, err := Medium(t.TempDir(), want.String()); m != want || err != nil {
			t.Errorf("%v, %v; want %v", m, err, want)
		}
	}
	if _, _, err := Medium(t.TempDir(), "tape"); err == nil {
		t.Error("an unknown kind was taken")
	}
}
