package perf

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// scratchDir makes a directory for the files of a run.
func scratchDir(ctx context.Context, in, prefix string) (string, error) {
	dir, err := os.MkdirTemp(in, prefix)
	if err == nil {
		bypassTrash(ctx, dir)
	}
	return dir, err
}

// namedScratchDir is scratchDir with a fixed name. A directory that exists may be a user's, and keeps its trash time.
func namedScratchDir(ctx context.Context, dir string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	if os.Mkdir(dir, 0o755) == nil {
		bypassTrash(ctx, dir)
		return nil
	}
	return os.MkdirAll(dir, 0o755) // fails unless it is a directory
}

// bypassTrash gives a directory that the run has just made the trash time 0, if it lies in Varve. Else its files would
// push those of users out of the trash.
func bypassTrash(ctx context.Context, dir string) {
	t, err := admin.OpenPath(ctx, dir)
	if err == nil {
		defer t.Close()
		var reply *wire.GoalReply
		reply, err = t.Set(ctx, wire.TreeArgs{Trash: new(uint32(0))}, nil)
		if err == nil && reply.Denied > 0 {
			err = status.Perm
		}
	}
	if err != nil && !errors.Is(err, status.Unsupported) && ctx.Err() == nil {
		fmt.Fprintf(os.Stderr, "%s cannot get the trash time 0 (%v): remove its files with 'varve trash purge' afterwards\n", dir, err)
	}
}
