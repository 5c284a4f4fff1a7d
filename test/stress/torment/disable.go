package main

import (
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"time"

	"github.com/varvefs/varve/internal/sched/optim"
)

// disabler chooses the optimisations that each process of torment's own cluster runs without.
type disabler struct {
	seed  uint64
	fixed string // for all processes; empty: each draws its own
	log   io.Writer
}

// env prints and returns the environment variable for the nth start of a process. The choice does not depend on the
// order in which processes start.
func (d disabler) env(name string, n int, event string) string {
	list := d.fixed
	if list == "" {
		stream := uint64(crc32.ChecksumIEEE([]byte(name)))<<32 | uint64(n)
		list = optim.Draw(rand.New(rand.NewPCG(d.seed, stream))).String()
	}
	fmt.Fprintf(d.log, "%s: %s %s; disabled: %s\n", time.Now().Format(time.DateTime), name, event, list)
	return optim.Variable + "=" + list
}
