// Package ssdlogs implements 'varve ssd', which lists, copies and removes the write-ahead logs on a chunkserver's SSD.
// That is a directory, or a whole device with the table of package raw. The commands ask no daemon, and keep no state.
package ssdlogs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/engine/raw"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/segment"
)

// ssd is the files that a directory or device had when it was scanned. Reading them needs no lock, nor the right to write.
type ssd struct {
	path   string
	device bool
	logs   []raw.Entry // by name; in a directory all begin at 0
}

// scan lists the logs of an SSD.
func scan(path string) (*ssd, error) {
	device, err := open.IsDevice(path)
	if err != nil {
		return nil, err
	}
	list := filesOfDir
	if device {
		list = filesOfDevice
	}
	files, err := list(path)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(files, func(f raw.Entry) bool { return f.Name == segment.SuperblockName }) {
		return nil, fmt.Errorf("%s holds a store of chunks; name the SSD, as chunkd.ssd does", path)
	}
	noLog := func(f raw.Entry) bool { return !strings.HasPrefix(f.Name, wal.FilePrefix) }
	return &ssd{path, device, slices.DeleteFunc(files, noLog)}, nil
}

func filesOfDir(path string) (files []raw.Entry, err error) {
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		if info, gone := e.Info(); gone == nil && info.Mode().IsRegular() {
			files = append(files, raw.Entry{Name: e.Name(), Size: info.Size()})
		}
	}
	return files, err
}

func filesOfDevice(path string) ([]raw.Entry, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd) // the inode of a block device has none
	if err != nil {
		return nil, err
	}
	table, err := raw.Read(tableSource{f, size &^ (engine.Align - 1)})
	switch {
	case errors.Is(err, raw.ErrBlank):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("%s is neither a directory nor the device of an SSD: %w", path, err)
	}
	return table.Files, nil
}

// tableSource is a raw.Source.
type tableSource struct {
	f    *os.File
	size int64
}

func (s tableSource) Size() int64 { return s.size }

func (s tableSource) ReadAt(buf []byte, off int64) error {
	_, err := s.f.ReadAt(buf, off)
	return err
}

// diskOf is the ID of the hard disk to which a log belongs.
func diskOf(log raw.Entry) string { return strings.TrimPrefix(log.Name, wal.FilePrefix) }

// find returns the log of a disk, which is named by its ID or by the name of the log's file.
func (s *ssd) find(disk string) (raw.Entry, error) {
	id, err := strconv.ParseUint(strings.TrimPrefix(disk, wal.FilePrefix), 16, 64)
	if err != nil {
		return raw.Entry{}, fmt.Errorf("%q is no ID of a disk; 'varve ssd list' and 'varve disk list' print them", disk)
	}
	for _, log := range s.logs {
		if diskOf(log) == fmt.Sprintf("%016x", id) {
			return log, nil
		}
	}
	return raw.Entry{}, fmt.Errorf("%s has no log of disk %016x; 'varve ssd list' prints those that it has", s.path, id)
}

// inUse reports whether a chunkserver has the SSD open. Nothing else keeps one that was scanned from being opened.
func (s *ssd) inUse() bool {
	d, err := segment.OpenReadOnly(s.path)
	if err == nil {
		_ = d.Close() // nothing was written
	}
	return err != nil
}

// content is the file of a log.
type content struct {
	data    []byte
	records int        // that are whole
	newest  wal.Record // of those
}

// read reads a log. It fails for a file without a record, which no disk can need.
func (s *ssd) read(log raw.Entry) (*content, error) {
	if log.Size > wal.MaxSize || log.Size%engine.Align != 0 {
		return nil, fmt.Errorf("%s on %s is no log: it has %d bytes", log.Name, s.path, log.Size)
	}
	path := s.path
	if !s.device {
		path = filepath.Join(path, log.Name)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	c := &content{data: make([]byte, log.Size)}
	if _, err := f.ReadAt(c.data, log.Off); err != nil {
		return nil, fmt.Errorf("%s on %s: %w", log.Name, s.path, err)
	}
	err = wal.Dump(bytes.NewReader(c.data), log.Size, func(r wal.Record) error {
		if r.Err == nil {
			c.records, c.newest = c.records+1, r
		}
		return nil
	})
	if err == nil && c.records == 0 {
		err = fmt.Errorf("%s on %s is no log: it has no record", log.Name, s.path)
	}
	return c, err
}

// Read returns the file of a hard disk's log on an SSD.
func Read(path, disk string) ([]byte, error) {
	s, err := scan(path)
	if err != nil {
		return nil, err
	}
	log, err := s.find(disk)
	if err != nil {
		return nil, err
	}
	c, err := s.read(log)
	if err != nil {
		return nil, err
	}
	return c.data, nil
}
