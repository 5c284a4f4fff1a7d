package main

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/varvefs/varve/conf"
)

func TestReloadOfAnEmptyFileKeepsTheDisks(t *testing.T) {
	for _, first := range []string{"/a", conf.Default().Chunkd.Dirs[0]} {
		running := conf.Default()
		running.Chunkd.Dirs = []string{first, "/b"}
		empty := func() (*conf.File, error) { return conf.Default(), nil }
		err := reloadChunkd(nil, running, empty, slog.New(slog.DiscardHandler))
		if err == nil || !strings.Contains(err.Error(), "set chunkd.dirs") {
			t.Errorf("reload of %v: %v", running.Chunkd.Dirs, err)
		}
	}
}
