// Package credential reads a client's credential file from the disk, at first and whenever the client connects again.
// The client library and 'varve mount' call it. A Source owns what it has read last, under one lock.
package credential

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/daemon/bounded"
	"github.com/varvefs/varve/internal/security/auth"
)

var recent bounded.Recent[string]

// readText reads a file. If the read hangs, it returns the file's last known contents.
func readText(name string) (string, error) {
	return recent.Read(name, func() (string, error) { return conf.ReadText(name) })
}

// Read reads a credential file.
func Read(name string) (*auth.File, error) {
	text, err := readText(name)
	if err != nil {
		return nil, fmt.Errorf("read the credential: %w", err)
	}
	f, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("the credential %s: %w", name, err)
	}
	return f, nil
}

// Parse reads the text of a credential file.
func Parse(text string) (*auth.File, error) {
	f, err := auth.ParseFile(text)
	for i := 0; err == nil && i < len(f.Masters); i++ {
		f.Masters[i], err = conf.ParseAddress(f.Masters[i], conf.ClientPort)
	}
	return f, err
}

// Warning names the lines of a credential file that have no effect; "": there are none, or it cannot be read.
func Warning(name string) string {
	text, _ := readText(name)
	lines := auth.UnknownLines(text)
	if len(lines) == 0 {
		return ""
	}
	return fmt.Sprintf("the credential %s has unknown lines, which have no effect: %v; "+
		"what it allows is set with 'varve client change', and options of the mount with -o", name, lines)
}

// Source is a credential file that may be replaced while it is in use.
type Source struct {
	name string
	log  *slog.Logger

	mu        sync.Mutex
	last      *auth.File
	complaint string // the error that was logged last
}

// Open reads a credential file for the first time.
func Open(name string, log *slog.Logger) (*Source, error) {
	name, err := filepath.Abs(name)
	if err != nil {
		return nil, err
	}
	f, err := Read(name)
	if err != nil {
		return nil, err
	}
	if text := Warning(name); text != "" {
		log.Warn(text)
	}
	return &Source{name: name, log: log, last: f}, nil
}

// Last returns the credential that was last read successfully. The caller must not change it.
func (s *Source) Last() *auth.File {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// Reload reads the file anew, and returns Last. A file that is gone, damaged or another credential's changes nothing.
func (s *Source) Reload() *auth.File {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, err := Read(s.name)
	if err == nil && (f.Name != s.last.Name || f.Cluster != s.last.Cluster) {
		err = fmt.Errorf("%s has another credential now, %s; that needs a new mount", s.name, f.Name)
	}
	switch {
	case err == nil:
		s.last, s.complaint = f, ""
	case err.Error() != s.complaint:
		s.complaint = err.Error()
		s.log.Warn("the credential stays as it was read before", "err", err)
	}
	return s.last
}
