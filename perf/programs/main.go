// Command programs times everyday programs on hosts whose links have a delay, on Varve and on MooseFS. It prints its
// progress to standard error, and JSON for perf/figures to standard output. "make figures PARTS=programs" runs it.
//
// It needs root. All daemons and mounts live on hosts of test/rig/lan, so they end with this process.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/varvefs/varve/test/rig/lan"
)

var (
	binary  = flag.String("varve", "bin/varve", "the varve binary")
	scratch = flag.String("dir", "/var/tmp", "where the clusters keep their files meanwhile")
	sources = flag.String("sources", "net go", "the directories of Go's sources that make up the tree")
	samples = flag.Uint("samples", 1000, "files of the data set")
	idle    = flag.Duration("idle", 35*time.Second, "how long the mounts rest before the rows *_idle")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if err := run(ctx); err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		fmt.Fprintln(os.Stderr, "programs:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	if err := lan.Needs(*binary, "go", "git", python, "mfsmaster", "mfschunkserver", "mfsmount", "mfscli"); err != nil {
		return err
	}
	for _, path := range []*string{binary, scratch} {
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}
	for _, v := range os.Environ() { // these are meant for another cluster or repository
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "VARVE_") || strings.HasPrefix(name, "GIT_") {
			_ = os.Unsetenv(name) // it cannot fail on Linux
		}
	}
	dir, err := os.MkdirTemp(*scratch, "varve-programs-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	varve, moosefs := newVarve(dir), newMooseFS(dir)
	defer varve.close()
	defer moosefs.close()
	if err := errors.Join(varve.start(ctx), moosefs.start(ctx)); err != nil {
		return err
	}
	if _, err := shell(varve.host, dir, dir, pack); err != nil {
		return err
	}
	clients := []*client{ // in the order of the table's columns
		{cluster: varve, roundTrip: time.Millisecond},
		{cluster: moosefs, roundTrip: time.Millisecond},
		{cluster: varve},
		{cluster: varve, roundTrip: 2 * time.Millisecond},
	}
	for i, c := range clients {
		if err := c.plug(ctx, i); err != nil {
			return err
		}
	}
	if err := measure(ctx, clients); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(clients)
}
