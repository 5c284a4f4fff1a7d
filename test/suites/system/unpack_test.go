package system

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/klauspost/compress/gzip"
)

// unpack extracts the directories and files of an archive, with holes in the place of zeros. A stored cluster has up to
// 700 MB of zeros, for which tar(1) needs many seconds.
func (c *cluster) unpack(name string) {
	f, err := os.Open(name)
	c.must(err)
	defer f.Close()
	plain, err := gzip.NewReader(f)
	c.must(err)
	archive := tar.NewReader(plain)
	for h, err := archive.Next(); err != io.EOF; h, err = archive.Next() {
		c.must(err)
		if path := filepath.Join(c.Dir, h.Name); h.Typeflag == tar.TypeDir {
			c.must(os.MkdirAll(path, h.FileInfo().Mode()))
		} else {
			c.must(writeSparse(path, h, archive))
		}
	}
}

func writeSparse(path string, h *tar.Header, from io.Reader) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, h.FileInfo().Mode())
	if err != nil {
		return err
	}
	var block, zeros [64 << 10]byte
	for off := int64(0); off < h.Size && err == nil; off += int64(len(block)) {
		b := block[:min(int64(len(block)), h.Size-off)]
		if _, err = io.ReadFull(from, b); err == nil && !bytes.HasPrefix(zeros[:], b) {
			_, err = f.WriteAt(b, off)
		}
	}
	return errors.Join(err, f.Truncate(h.Size), f.Close(), os.Chtimes(path, h.ModTime, h.ModTime))
}
