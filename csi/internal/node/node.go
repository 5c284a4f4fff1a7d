// Package node mounts volumes on one host, for the driver: each once where it is staged, and from there by bind mounts
// for pods. Its state is in the kernel's table of mounts and in a directory of the host, so it may be killed at any time:
//
//	volumes/ID/             the intent log; the mounter holds a flock on it while the mount's process lives
//	volumes/ID/credential
//	volumes/ID/stage.json   how to mount it again
//	volumes/ID/program      the SHA-256 of the program that it was given last; one that it gives up is not given again
//	volumes/ID/replay       is as old as Unstage's first attempt to replay the intent log
//	binds/ID                a mount point, for a moment
//
// Mount points are only ever removed by rmdir(2). Callers keep changes of one volume apart.
package node

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/varvefs/varve/csi/internal/volume"
)

// Node is this host.
type Node struct {
	state   string
	program *os.File
	digest  string // of program
	log     *slog.Logger
}

// Open takes the state directory, which the mounter has under the same path, and the name of the program varve.
func Open(state, program string, log *slog.Logger) (n *Node, err error) {
	n = &Node{log: log}
	if n.state, err = filepath.Abs(state); err != nil {
		return nil, err
	}
	if program, err = exec.LookPath(program); err == nil {
		n.program, err = os.Open(program)
	}
	if err != nil {
		return nil, fmt.Errorf("name the program varve with --varve: %w", err)
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, n.program); err != nil {
		return nil, err
	}
	n.digest = fmt.Sprintf("%x", sum.Sum(nil))
	return n, os.MkdirAll(filepath.Join(n.state, "volumes"), 0o700)
}

// Volume is a volume on this host, staged or not.
type Volume struct {
	node    *Node
	id, dir string
}

// Volume takes any handle.
func (n *Node) Volume(handle string) Volume {
	id := volume.ID(handle)
	return Volume{n, id, filepath.Join(n.state, "volumes", id)}
}

// State is how the mount of a staged volume is.
type State string

// The states.
const (
	Current  State = "current"
	Outdated State = "outdated" // another program than the Node's serves it
	Dead     State = "dead"
)

// Staged lists the IDs of the volumes that are in a state.
func (n *Node) Staged(state State) (ids []string) {
	entries, err := os.ReadDir(filepath.Join(n.state, "volumes"))
	if err != nil {
		n.log.Error("the staged volumes are unknown", "err", err)
	}
	for _, e := range entries {
		if n.Volume(e.Name()).state() == state {
			ids = append(ids, e.Name())
		}
	}
	return ids
}

func (v Volume) state() State {
	if runs, _ := v.runs(); !runs {
		return Dead
	}
	if digest, _ := os.ReadFile(v.dir + "/program"); string(digest) != v.node.digest {
		return Outdated
	}
	return Current
}

// Upgrade has the Node's program take over an Outdated mount, under the pods that use it.
func (v Volume) Upgrade(ctx context.Context) error {
	if v.state() != Outdated {
		return nil
	}
	s, err := v.staging()
	if err == nil {
		err = v.save("program", "") // after a kill it is not known which one serves
	}
	if err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, v.node.program.Name(), "mount", "--reload", s.Path).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, strings.TrimSpace(string(out)))
	}
	v.node.log.Info("a mount is upgraded", "volume", v.id)
	return v.save("program", v.node.digest)
}

// save replaces a file in one step. It does not sync: after a power cut the kubelet stages again.
func (v Volume) save(name, text string) error {
	if err := os.WriteFile(v.dir+"/draft", []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(v.dir+"/draft", filepath.Join(v.dir, name))
}
