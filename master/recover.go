package master

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/journal"
)

// Recovery says what a directory holds, and what Recover makes of it.
type Recovery struct {
	journal.Survivor
	Image image.Meta // of the newest whole image
}

// Survey says what Recover would do, and changes nothing.
func Survey(dir string, id, epoch uint64, log *slog.Logger) (*Recovery, error) {
	return recovery(dir, id, epoch, log, false)
}

// Verify is Survey for a backup: it also fails if any image is damaged, or the changelog is not there.
func Verify(dir string, log *slog.Logger) (*Recovery, error) {
	s, err := Survey(dir, 0, 0, log)
	if err != nil {
		return nil, err
	}
	if s.NoFiles {
		return nil, fmt.Errorf("%s has no changelog; copy all of the directory %s, too", dir, logDir)
	}
	list, err := image.List(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range list {
		if f.Index == s.Image.Index {
			continue // Survey has read it
		}
		if _, err := verify(f.Path); err != nil {
			return nil, fmt.Errorf("%s: %w; make another backup", f.Path, err)
		}
	}
	return s, nil
}

// Recover makes the directory of a master or metalogger that of a single master
// after the majority of the voters is lost for good; see journal.Survive, also for the
// number id. Its epoch will be above epoch. Nothing may run on the directory.
func Recover(dir string, id, epoch uint64, log *slog.Logger) (*Recovery, error) {
	return recovery(dir, id, epoch, log, true)
}

func recovery(dir string, id, epoch uint64, log *slog.Logger, change bool) (*Recovery, error) {
	cfg := journal.Config{Dir: filepath.Join(dir, logDir), ID: id, Log: log}
	meta, err := newestImage(dir, cfg, change, log)
	if err != nil {
		return nil, err
	}
	cfg.Applied, cfg.AppliedTerm = meta.Index, meta.Term
	do := journal.Survey
	if change {
		do = journal.Survive
	}
	s, err := do(cfg, epoch)
	if err != nil {
		return nil, err
	}
	if s.LostEnd { // no damage: a busy voter begins new files while its directory is copied
		log.Warn("the changelog had later files, which were begun during the copy or are lost; their changes are not here",
			"dir", dir, "last", s.Last)
	}
	return &Recovery{Survivor: *s, Image: meta}, nil
}

// newestImage describes the newest whole image in dir. A young metalogger has none
// yet, but all of the changelog: its first entry follows the image that every master
// begins with, which is made when dir may be changed.
func newestImage(dir string, cfg journal.Config, change bool, log *slog.Logger) (image.Meta, error) {
	list, err := image.List(dir)
	if err != nil {
		return image.Meta{}, err
	}
	if !isMasters(dir) {
		return image.Meta{}, notMasters(dir)
	}
	for _, f := range list {
		meta, err := verify(f.Path)
		if err == nil {
			return meta, nil
		}
		log.Error("image cannot be used; trying an older one", "file", f.Path, "err", err)
	}
	s, err := journal.Survey(cfg, 0)
	if len(list) > 0 || err != nil || s.Last == 0 {
		return image.Meta{}, fmt.Errorf("there is no whole image in %s, and no changelog that begins with entry 1; put an image.* back", dir)
	}
	if !change {
		return image.Meta{}, nil
	}
	_, meta, _, err := firstImage(dir, time.Now())
	return meta, err
}

// isMasters reports whether a directory has an image or a changelog.
func isMasters(dir string) bool {
	list, _ := image.List(dir)
	return len(list) > 0 || isDir(filepath.Join(dir, logDir))
}

// notMasters is the error for a directory that has neither. It names the subdirectory if exactly one has.
func notMasters(dir string) error {
	var inner []string
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); e.IsDir() && isMasters(path) {
			inner = append(inner, path)
		}
	}
	hint := ""
	if len(inner) == 1 {
		hint = "; " + inner[0] + " is one"
	}
	return fmt.Errorf("%s is not the directory of a master or metalogger: it has neither image.* nor %s/%s", dir, logDir, hint)
}

// verify reads a whole image.
func verify(path string) (image.Meta, error) {
	r, err := os.Open(path)
	if err != nil {
		return image.Meta{}, err
	}
	defer r.Close()
	return image.Verify(r)
}

// logDir is where, in its directory, a master or metalogger keeps the changelog.
const logDir = "log"

// LogDir is the directory of the changelog in that of a master or metalogger; dir
// itself, when that is a changelog's.
func LogDir(dir string) string {
	if inner := filepath.Join(dir, logDir); isDir(inner) {
		return inner
	}
	return dir
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// Number is the number of the voter whose directory this is, 0 when it is new.
func Number(dir string) (uint64, error) { return journal.Number(filepath.Join(dir, logDir)) }
