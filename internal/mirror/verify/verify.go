// Package verify compares a snapshot at two sites. It reads both as any program would, and shares no code with those
// that send and receive, so that it finds their faults. 'varve mirror' calls it.
//
// Each call of Compare owns its state. No lock is held while another is taken.
package verify

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/wire"
)

const (
	workers       = 256 // the source may be far away
	streams       = 16  // of them read long runs, for which the clients read ahead
	progressEvery = 200 * time.Millisecond
	maxFirst      = 900 // bytes of Verification.First
)

// Options say how much is compared, and how fast.
type Options struct {
	Sample   float64       // the share of the chunks that are read, from 0 to 1
	Seed     uint64        // chooses them
	Limit    uint64        // bytes a second from each site; 0: none
	Patience time.Duration // with one request; 0: two minutes
	Progress func(wire.Verification)
}

// Difference is one way in which the target is not like the source, or cannot be shown to be.
type Difference struct {
	Path string // from the directory, whose own is "."
	What string
}

// pair has something of the source and of the target.
type pair[T any] [2]T

const source, target = 0, 1

var siteNames = pair[string]{"source", "target"}

type comparison struct {
	Options
	ctx   context.Context
	abort context.CancelCauseFunc
	sites pair[mirror.Dir]

	running          sync.WaitGroup
	workers, streams chan struct{}
	links            links
	timeouts         atomic.Int64

	mu       sync.Mutex // also held during the callbacks
	found    func(Difference)
	result   wire.Verification
	reported time.Time
	nextRead time.Time // by Limit
}

// Compare compares two directories in snapshots: all but access times, link counts and what is each cluster's own. It
// calls found, which may be nil, and Progress from one goroutine at a time. An error means that it could not finish.
func Compare(ctx context.Context, from, to mirror.Dir, o Options, found func(Difference)) (wire.Verification, error) {
	o.Patience = cmp.Or(o.Patience, 2*time.Minute)
	c := &comparison{
		Options: o, sites: pair[mirror.Dir]{from, to}, found: found, links: links{limit: linksInMemory},
		workers: make(chan struct{}, workers), streams: make(chan struct{}, streams),
		result: wire.Verification{Time: time.Now().UnixNano(), Sample: o.Sample},
	}
	c.ctx, c.abort = context.WithCancelCause(ctx)
	defer c.abort(nil)
	defer c.links.close()
	c.start(".", func() error {
		roots, err := c.roots()
		if err != nil {
			return err
		}
		return c.inode(&entry{".", roots})
	})
	c.running.Wait()
	return c.result, context.Cause(c.ctx)
}

// roots asks the masters, and no cache.
func (c *comparison) roots() (pair[inode.Attr], error) {
	return both(c, func(ctx context.Context, site int) (inode.Attr, error) {
		var reply wire.AttrReply
		if err := client.Do(ctx, c.sites[site].Client, &wire.GetAttr{Ino: c.sites[site].Ino}, &reply); err != nil {
			return inode.Attr{}, err
		}
		return reply.Attr, nil
	})
}

// start has a free worker do something about a path, or does it itself. So there is no queue that could grow.
func (c *comparison) start(path string, work func() error) {
	do := func() {
		if err := work(); err != nil {
			c.abort(fmt.Errorf("comparing %q: %w", path, err))
		}
	}
	select {
	case <-c.ctx.Done():
	case c.workers <- struct{}{}:
		c.running.Go(func() {
			do()
			<-c.workers
		})
	default:
		do()
	}
}

// at asks one site, with patience.
func at[T any](c *comparison, site int, ask func(context.Context, int) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(c.ctx, c.Patience)
	defer cancel()
	answer, err := ask(ctx, site)
	if err != nil {
		if ctx.Err() != nil {
			c.timeouts.Add(1)
		}
		err = fmt.Errorf("at the %s: %w", siteNames[site], err)
	}
	return answer, err
}

func both[T any](c *comparison, ask func(context.Context, int) (T, error)) (answers pair[T], err error) {
	if answers[source], err = at(c, source, ask); err == nil {
		answers[target], err = at(c, target, ask)
	}
	return answers, err
}

func (c *comparison) differs(path, what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.result.Differences++; c.result.First == "" {
		first := path + ": " + what
		if c.result.First = first; len(first) > maxFirst {
			c.result.First = "..." + first[len(first)-maxFirst:]
		}
	}
	if c.found != nil {
		c.found(Difference{path, what})
	}
}

func (c *comparison) count(inodes, bytes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.result.Inodes += inodes
	c.result.Bytes += bytes
	if c.Progress != nil && time.Since(c.reported) >= progressEvery {
		c.reported = time.Now()
		c.Progress(c.result)
	}
}

// pace waits until Limit allows to read so many bytes.
func (c *comparison) pace(bytes int64) {
	if c.Limit == 0 {
		return
	}
	c.mu.Lock()
	pause := max(0, time.Until(c.nextRead))
	c.nextRead = time.Now().Add(pause + time.Duration(float64(bytes)/float64(c.Limit)*1e9))
	c.mu.Unlock()
	select {
	case <-time.After(pause):
	case <-c.ctx.Done():
	}
}
