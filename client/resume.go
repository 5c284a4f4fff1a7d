package client

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/varvefs/varve/client/internal/statefile"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// errForeign: what a killed process has left is for another cluster or credential.
var errForeign = errors.New("it has changes of a killed process that was a mount of another cluster or credential: " +
	"mount that one here once more, or remove the file")

var errOnHost = errors.New("a killed mount has left it in the shared memory of the host; mount once outside of a " +
	"container to finish it")

// mostIntentLogs bounds the intent logs of one mount point. It needs several when a container keeps an old mount alive.
const mostIntentLogs = 64

// takeIntents finishes all intent logs of the mount point that no living process has, and returns the first of their
// files, or a new one. Without a file and an error, early.disk says why.
func (c *Client) takeIntents(ctx context.Context) (own *os.File, _ error) {
	disk, why := &c.async.disk, error(statefile.ErrBusy)
	for i := range mostIntentLogs {
		path := c.cfg.Intents
		if i > 0 {
			path = fmt.Sprintf("%s.%d", path, i)
		}
		var log *leftIntents
		var err error
		disk.Watch(func() { log, err = claimIntents(path, own == nil) })
		switch {
		case errors.Is(err, statefile.ErrBusy), own != nil && errors.Is(err, os.ErrNotExist):
			continue
		case err != nil && own == nil:
			disk.Set(err)
			return nil, nil
		case err != nil:
			c.log.Warn("an intent log cannot be used", "err", err)
			continue
		}
		err = c.resume(ctx, log)
		switch log.release(err == nil); {
		case errors.Is(err, errForeign), errors.Is(err, errOnHost):
			c.log.Error("an intent log is left as it is", "intent log", path, "err", err)
			why = err
		case err != nil:
			_, _ = log.file.Close(), own.Close() // own may be nil
			return nil, err
		case own == nil:
			own = log.file
			continue
		default:
			disk.Watch(func() {
				_ = log.file.Truncate(0) // else the next mount finds that its session has ended
				c.identity.dropKey(path)
			})
		}
		_ = log.file.Close()
	}
	if own == nil {
		disk.Set(why)
	}
	return own, nil
}

// resume finishes what an earlier process at this mount point has left behind
// when it was killed: see session.Finish.
func (c *Client) resume(ctx context.Context, log *leftIntents) error {
	if log.Intents == nil {
		return nil
	}
	id, list, err := log.Pending()
	if err != nil {
		c.log.Error("the intent log is damaged: changes of the last moment before a crash may be lost", "err", err, "readable", len(list))
	}
	if id == 0 || id == c.ses.ID() {
		return nil
	}
	if log.outOfReach() {
		return errOnHost
	}
	if log.outdated() {
		c.log.Warn("only the copy of an intent log is left: changes of the last moment before a crash may be lost", "session", id)
		list = numbered(list)
	}
	var refused, lost []wire.Message
	if safe := beforePublishing(list); log.outdated() && len(safe) < len(list) {
		c.log.Error("changes of the last moment before the host went down are lost", "changes", len(list)-len(safe), "first", list[len(safe)].Kind())
		lost, list = list[len(safe):], safe
	}
	left := session.Left{Cluster: log.Cluster(), Session: id, Held: heldBy(list), Changes: list}
	cfg := c.sessionConfig()
	if c.identity != nil {
		c.async.disk.Watch(func() { cfg.Credential = c.identity.predecessor(log.file.Name()) })
		left.OwnKey = c.identity.enrolled != nil
	}
	err = session.Finish(ctx, cfg, left, func(m wire.Message, err error) {
		if status.CodeOf(err) == status.Stale || meta.Kinds[m.Kind()].Attrs && gone(err) {
			return // Its answer had come before the end, or the file is gone since.
		}
		c.log.Error("a change of before the crash is lost", "change", m, "err", err)
		refused = append(refused, m)
	})
	switch {
	case err == nil:
		c.log.Info("finished what a killed process has left", "session", id, "changes", len(list))
	case len(list) == 0 && (errors.Is(err, session.ErrForeign) || errors.Is(err, session.ErrEnded)):
	case errors.Is(err, session.ErrForeign):
		return errForeign
	case errors.Is(err, session.ErrEnded):
		c.log.Error("the session of the process that was killed here has expired: these changes are lost",
			"session", id, "changes", len(list), "first", list[0].Kind(), "err", err)
		refused = list
	default:
		return err
	}
	if c.loseChanges(slices.Concat(refused, lost)); c.ses.ID() != 0 { // the disk has come late
		c.spawn(c.reportLostNames)
	}
	return nil
}

// numbered leaves out the changes without a request ID. The master would not recognise one that it has made already, so
// that it could undo a later one.
func numbered(list []wire.Message) []wire.Message {
	return slices.DeleteFunc(list, func(m wire.Message) bool { return m.(reconnect.Change).OnceOf().Seq == 0 })
}

// beforePublishing cuts changes off at the first rename or link. After a reboot nothing tells whether its bytes were
// durable, and later changes may rely on it.
func beforePublishing(list []wire.Message) []wire.Message {
	for i, m := range list {
		if m.Kind() == wire.KindRename || m.Kind() == wire.KindLink {
			return list[:i]
		}
	}
	return list
}

// heldBy lists the inodes that the changes were made under W of: while the session
// has W on them nobody else can be in the way.
func heldBy(list []wire.Message) (held []wire.Held) {
	seen := make(map[inode.Ino]bool)
	for _, m := range list {
		for _, ino := range meta.Kinds[m.Kind()].Parties(m) {
			if !seen[ino] && len(held) < maxHeld {
				seen[ino] = true
				held = append(held, wire.Held{Ino: ino, Rights: inode.R | inode.W | inode.D})
			}
		}
	}
	return held
}
