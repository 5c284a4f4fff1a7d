package main

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/varvefs/varve/conf"
)

func TestReloadOfAnEmptyFileKeepsTheDisks(t *testing.T) {
	running := conf.Default()
	running.Chunkd.Dirs = []string{"/a", "/b"}
	empty := func() (*conf.File, error) { return conf.Default(), nil }
	err := reloadChunkd(nil, running, empty, slog.New(slog.DiscardHandler))
	if err == nil || !strings.Contains(err.Error(), "set chunkd.dirs") {
		t.Errorf("reload: %v", err)
	}
}
