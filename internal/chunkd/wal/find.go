package wal

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"
)

// ErrDiscarded ends the search for a log of which the master or the operator has said that its disk can do without.
var ErrDiscarded = errors.New("the write-ahead log is discarded")

const (
	lookEvery   = 500 * time.Millisecond // at the places where the SSD should be
	besideEvery = 20                     // looks there for one at the other places
	restFactor  = 10                     // after a read that has failed, its place rests so many times as long as that took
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

// Find returns the place of a log whose payloads use has accepted, or the cause of ctx. It calls missing after each look that
// has failed.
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

// search is one call of Find, whose goroutine owns it. What may hang runs in others, which send their results as events.
type search struct {
	Finder
	ctx    context.Context
	wanted Wanted
	use    func([][]byte) error

	events  chan func()
	places  map[string]*place
	listing int  // calls of Beside that have not returned
	look    *int // counts what the present look waits for
	found   string
}

// place is what a search knows of one.
type place struct {
	reading bool
	err     error     // of the last read
	rests   time.Time // until then
}

// start runs work, and then what that returns as an event.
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

// read begins to read the log at a place, unless that is busy or rests.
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

// lookBeside begins to read the log at the other places.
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

// await ends the present look, when all that it has started has ended or after some time.
func (s *search) await(patience time.Duration) {
	if pending := s.look; pending != nil {
		s.handle(time.After(patience), func() bool { return *pending == 0 })
	}
	s.look = nil
}

// handle runs events until the search is over, the time has come or done says so.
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
