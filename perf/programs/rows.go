package main

import (
	"context"
	_ "embed"
	"slices"
	"time"
)

const python = "/usr/bin/python3"

//go:embed loader.py
var loader string

// pack makes the inputs on the local disk, in the directory that the other scripts know as $IN.
const pack = `mkdir tree lib
for d in $SOURCES; do cp -RL --no-preserve=mode "$(go env GOROOT)/src/$d" tree; done
tar cf tree.tar tree
git init -q --template=
git add -f tree
git -c user.name=perf -c user.email=perf@example.org -c gc.auto=0 commit -qm tree
git repack -qad
cp -a "$(` + python + ` -I -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')" lib
rm -rf lib/*/test lib/*/config-*`

// install adds Python's library and the repository to the unpacked tree, and records the new inodes in git's index.
const install = `(cd "$IN"
find .git lib -type d -printf "$0/%p\0" | xargs -0 mkdir
find .git lib -type f -print0 | xargs -0 -P16 -n50 sh -c 'tar c "$@" | tar x -C "$0"' "$0")
git update-index --refresh`

type row struct {
	name   string // empty: the script only prepares for later rows
	script string
	reads  bool // it changes nothing, so it can be repeated
}

var (
	gitStatus = row{"git_status", `changes=$(git status --porcelain tree); test -z "$changes"`, true}
	imports   = row{"imports", `PYTHONHOME=$PWD ` + python + ` -BSc 'import argparse, asyncio, concurrent.futures.process, ` +
		`dataclasses, decimal, doctest, json, logging.handlers, smtplib, tarfile, urllib.request, xml.dom.minidom'`, true}

	// Where tar and grep write to /dev/null, they skip the files' bytes.
	firstRows = []row{
		{"untar", `tar xf "$IN/tree.tar"`, false},
		{"", install, false},
		{"find", `find tree -name '*.orig'`, true},
		{"grep", `grep -r Copyright tree | wc`, true},
		{"tar_sorted", `tar c --sort=name tree | wc -c`, true},
		gitStatus,
		imports,
	}
	idleRows = []row{gitStatus, imports}
	lastRows = []row{
		{"cp", `cp -a tree copy`, false},
		{"chmod", `chmod -R o-r tree`, false},
		{"untar_over", `tar xf "$IN/tree.tar"`, false},
		{"samples", python + ` -Ic "$LOADER" write "$SAMPLES"`, false},
		{"epoch", python + ` -Ic "$LOADER" read "$SAMPLES"`, true},
	}
)

func measure(ctx context.Context, clients []*client) error {
	if err := measureCold(clients, firstRows); err != nil {
		return err
	}
	if err := measureIdle(ctx, clients); err != nil {
		return err
	}
	return measureCold(clients, lastRows)
}

// measureCold lets the clients take turns in each row, because a machine's speed drifts.
func measureCold(clients []*client, rows []row) error {
	for _, r := range rows {
		for _, c := range clients {
			var times []time.Duration
			for len(times) == 0 || r.reads && times[0] < time.Second && len(times) < 3 {
				took, err := c.runCold(r.script)
				if err != nil {
					return err
				}
				times = append(times, took)
			}
			if slices.Sort(times); r.name != "" {
				c.record(r.name, times[len(times)/2])
			}
		}
	}
	return nil
}

// measureIdle runs its rows twice on one mount. All clients rest at the same time.
func measureIdle(ctx context.Context, clients []*client) error {
	for _, c := range clients {
		if err := c.mount(); err != nil {
			return err
		}
		for _, r := range idleRows {
			if _, err := c.run(r.script); err != nil {
				return err
			}
		}
	}
	select {
	case <-time.After(*idle):
	case <-ctx.Done():
		return ctx.Err()
	}
	for _, c := range clients {
		for _, r := range idleRows {
			took, err := c.run(r.script)
			if err != nil {
				return err
			}
			c.record(r.name+"_idle", took)
		}
		if err := c.unmount(); err != nil {
			return err
		}
	}
	return nil
}
