package fsys

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/varvefs/varve/status"
)

// ErrEscapes is the cause of an error for a path that leaves its Root.
var ErrEscapes = errors.New("the path is absolute or leads out of the root")

func pathError(ctx context.Context, op, name string, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	return &fs.PathError{Op: op, Path: name, Err: cause(ctx, err)}
}

func linkError(ctx context.Context, op, oldname, newname string, err error) error {
	if err == nil {
		return nil
	}
	return &os.LinkError{Op: op, Old: oldname, New: newname, Err: cause(ctx, err)}
}

// cause translates an error of the client. The usual ones become a bare errno, since os.IsNotExist and its like do not
// unwrap any further.
func cause(ctx context.Context, err error) error {
	switch code := status.CodeOf(err); {
	case !errors.Is(err, code):
		return err
	case ctx.Err() != nil && (code == status.Interrupted || code == status.Timeout):
		return ctx.Err()
	case code == status.NotFound, code == status.Exists, code <= status.NoDevice && status.DetailOf(err) == "":
		return code.Errno()
	}
	return explained{err}
}

// explained is an error that says more than its errno.
type explained struct{ error }

func (e explained) Unwrap() []error { return []error{e.error, status.Errno(e.error)} }

// gone says whether the client has missed a name or an inode.
func gone(err error) bool { return errors.Is(err, status.NotFound) || errors.Is(err, status.Stale) }

// overtaken has a call walk again if somebody has taken a name that it found free.
func overtaken(err error) error {
	if errors.Is(err, status.Exists) {
		return status.Stale
	}
	return err
}
