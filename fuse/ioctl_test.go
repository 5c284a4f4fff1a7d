package fuse

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A read-only bind mount must refuse exactly the questions that the master's table refuses to a read-only mount.
func TestToolRowsAgreeWithTheMaster(t *testing.T) {
	key := bytes.Repeat([]byte{1}, 32)
	m, err := master.Start(master.Config{
		Dir: t.TempDir(), Key: key, Name: "test", ClientAddr: "127.0.0.1:0", ServerAddr: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = m.Close() }()
	conn, err := link.Dial(t.Context(), "tcp", m.ClientAddr().String(), link.Config{Key: key, Role: wire.RoleMount, Want: wire.RoleMaster}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for {
		err := conn.Call(t.Context(), &wire.SessionOpen{Host: "host", Mount: "/mnt", ReadOnly: true}, nil, &wire.SessionReply{})
		if err == nil {
			break
		} else if status.CodeOf(err) != status.NotLeader {
			t.Fatal(err)
		}
	}
	for what, row := range toolQuestions {
		if what == wire.AskCluster || what == wire.AskReachable {
			continue // the mount answers
		}
		err := conn.Call(t.Context(), &wire.Admin{What: what}, nil, &wire.AdminReply{})
		unknown := err != nil && strings.Contains(err.Error(), "question")
		if unknown || (status.CodeOf(err) == status.ReadOnly) == row.reads {
			t.Errorf("%s, which reads: %v, on a read-only mount: %v", what, row.reads, err)
		}
	}
}

// A search is refused if the mount cannot know the caller's mount points, unless the caller could do without them.
func TestSearchOfAnUnseenCaller(t *testing.T) {
	q := &toolQuestion{Args: []byte("{}")}
	q.who.Uid = uint32(os.Geteuid()) + 1
	if _, err := q.find(); !errors.Is(err, errUnseenMounts) {
		t.Errorf("another user: %v", err)
	}
	q.who.Uid = 0
	if _, err := q.find(); !errors.Is(err, errUnseenMounts) {
		t.Errorf("root in another PID namespace: %v", err)
	}
}
