package node

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// sessionKeep is the default of master.session-keep. The masters take no changes of a session that they have closed.
const sessionKeep = time.Hour

// replay mounts the volume for a moment if its last process has not ended cleanly: a new one sends what is in the intent
// log. It returns nil when that log may be removed.
func (v Volume) replay(ctx context.Context, s Staging) error {
	if v.finished() == nil {
		return nil
	}
	since := time.Now()
	if first, err := os.Stat(v.dir + "/replay"); err == nil {
		since = first.ModTime()
	} else if err := v.save("replay", ""); err != nil {
		return err
	}
	s.Options = nil // with ro, sync or dirsync it would not read the log, and with bg too late
	_, err := v.live(ctx, s)
	if err := v.end(ctx, s.Path); err != nil {
		return err
	}
	if err = cmp.Or(err, v.finished()); err == nil {
		return nil
	}
	if !strings.Contains(err.Error(), " was revoked") && time.Since(since) < sessionKeep { // a mount reports only text
		return fmt.Errorf("the volume %s stays staged until its intent log is replayed, for up to an hour: %w", v.id, err)
	}
	v.node.log.Warn("the last changes of names of a dead mount may be lost", "volume", v.id, "err", err)
	return nil
}

// finished fails unless all intent logs were closed cleanly.
func (v Volume) finished() error {
	entries, err := os.ReadDir(v.dir)
	for _, e := range entries {
		if name := e.Name(); strings.HasSuffix(strings.TrimRight(name, ".0123456789"), ".intents") {
			err = cmp.Or(err, closedCleanly(filepath.Join(v.dir, name)))
		}
	}
	return err
}

// closedCleanly fails if an intent log still names its session. Intents in client/meta has the format.
func closedCleanly(name string) error {
	const sessionOffset = 16
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	var session [8]byte
	if _, err := f.ReadAt(session[:], sessionOffset); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if id := binary.LittleEndian.Uint64(session[:]); id != 0 {
		return fmt.Errorf("session %d is not finished; see the log of varve-mounter", id)
	}
	return nil
}
