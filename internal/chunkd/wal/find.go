package wal

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"
)

// ErrDiscarded ends the search for a log, once the master or the operator has decided that its disk goes on without it.
var ErrDiscarded = errors.New("the write-ahead log is discarded")

const (
	lookEvery   = 500 * time.Millisecond // how often Finder.Places are read
	besideEvery = 20                     // the places of Finder.Beside are read on one of this many looks
	restFactor  = 10                     // a place is skipped for this multiple of a failed read's duration
)

// Finder looks for a log by its identity, for as long as that takes. It only reads, and uses neither a Device nor its locks
// and queues.
type Finder struct {
	// Places are where the SSD should be, and Beside lists where else it may be.
	Places []string
	Beside func(place string) []string
	// Read reads a log at a place. The error is fs.ErrNotExist if there is no such file. It may hang.
	Read func(place string, w Wanted) ([][]byte, error)
	// Patience is how long a look waits for the places that do not answer. Their answers count whenever they come.
	Patience time.Duration
}

// Find searches until use accepts the payloads of the log at some place, and returns that place. If ctx ends first, it
// returns the cause. It calls missing after each unsuccessful look.
func (f Finder) Find(ctx context.Context, w Wanted, use func(payloads [][]byte) error, missing func(why error)) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &search{Finder: f, ctx: ctx, wanted: w, use: use, places: map[string]*place{}, events: make(chan func())}
	for look := 0; ; look++ {
		for _, path := range f.Places {
			s.read(path)
		}
		if s.await(f.Patience); s.found == "" && look%besideEvery == 0 {
			s.lookBeside()
			s.await(f.Patience)
		}
		if s.found == "" && ctx.Err() == nil {
			missing(s.why())
			s.handle(time.After(lookEvery), func() bool { return false })
		}
		if s.found != "" {
			return s.found, nil
		} else if ctx.Err() != nil {
			return "", context.Cause(ctx)
		}
	}
}

// search is the state of one call of Find, whose goroutine owns it. Work that may hang runs in other goroutines, which
// send their results as events.
type search struct {
	Finder
	ctx    context.Context
	wanted Wanted
	use    func([][]byte) error

	events  chan func()
	places  map[string]*place
	listing int  // calls of Beside that have not returned
	look    *int // counts the unfinished work of the current look
	found   string
}

// place is a search's state for one path.
type place struct {
	reading bool
	err     error     // of the last read
	rests   time.Time // the place is not read again before this time
}

// start runs work in a goroutine. The function that work returns then runs as an event in the search's goroutine.
func (s *search) start(work func() (then func())) {
	if s.look == nil {
		s.look = new(int)
	}
	pending := s.look
	*pending++
	go func() {
		then := work()
		select {
		case s.events <- func() { then(); *pending-- }:
		case <-s.ctx.Done():
		}
	}()
}

// read begins to read the log at path, unless a read is in progress there or has failed recently.
func (s *search) read(path string) {
	p := s.places[path]
	if p == nil {
		p = new(place)
		s.places[path] = p
	}
	began := time.Now()
	if p.reading || began.Before(p.rests) {
		return
	}
	p.reading = true
	s.start(func() func() {
		payloads, err := s.Read(path, s.wanted)
		took := time.Since(began)
		return func() {
			if p.reading, p.err = false, err; err == nil {
				p.err = s.use(payloads)
			}
			if p.err == nil {
				s.found = path
			} else if !errors.Is(p.err, fs.ErrNotExist) {
				p.rests = time.Now().Add(min(restFactor*took, time.Minute))
			}
		}
	})
}

// lookBeside begins to read the log at the places that Finder.Beside lists.
func (s *search) lookBeside() {
	if s.Beside == nil || s.listing > 0 {
		return
	}
	for _, path := range s.Places {
		s.listing++
		s.start(func() func() {
			others := s.Beside(path)
			return func() {
				s.listing--
				for _, other := range others {
					s.read(other)
				}
			}
		})
	}
}

// await ends the current look, once all its work has finished or patience has passed.
func (s *search) await(patience time.Duration) {
	if pending := s.look; pending != nil {
		s.handle(time.After(patience), func() bool { return *pending == 0 })
	}
	s.look = nil
}

// handle runs events until the search is over, until fires or done reports true.
func (s *search) handle(until <-chan time.Time, done func() bool) {
	for s.found == "" && !done() {
		select {
		case event := <-s.events:
			event()
		case <-until:
			return
		case <-s.ctx.Done():
			return
		}
	}
}

// why says what is wrong at the first place.
func (s *search) why() error {
	if len(s.Places) == 0 {
		return errors.New("chunkd.ssd is not set")
	}
	path := s.Places[0]
	if p := s.places[path]; !p.reading || p.err != nil {
		return fmt.Errorf("%s: %w", path, p.err)
	}
	return fmt.Errorf("%s does not answer", path)
}
