package wal

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// host is some places, each with a function of the time since the search began.
type host map[string]func(since time.Duration) (payload string, err error)

// find looks for the payload "right" at the place "ssd" and beside it, and gives the log up after an hour.
func (h host) find() (place string, took time.Duration, whys []error, err error) {
	began := time.Now()
	ctx, cancel := context.WithTimeoutCause(context.Background(), time.Hour, ErrDiscarded)
	defer cancel()
	f := Finder{
		Places: []string{"ssd"}, Patience: 15 * time.Second,
		Beside: func(string) []string { return []string{"ssd", "hung", "other"} },
		Read: func(place string, _ Wanted) ([][]byte, error) {
			if place == "hung" {
				<-ctx.Done()
			}
			if h[place] == nil {
				return nil, fs.ErrNotExist
			}
			payload, err := h[place](time.Since(began))
			return [][]byte{[]byte(payload)}, err
		},
	}
	place, err = f.Find(ctx, Wanted{}, func(payloads [][]byte) error {
		if string(payloads[0]) != "right" {
			return errors.New("it does not fit")
		}
		return nil
	}, func(why error) { whys = append(whys, why) })
	return place, time.Since(began), whys, err
}

// from is a place that fails until a time.
func from(at time.Duration, before error) func(time.Duration) (string, error) {
	return func(since time.Duration) (string, error) {
		if since < at {
			return "", before
		}
		return "right", nil
	}
}

func TestFind(t *testing.T) {
	wrong := func(time.Duration) (string, error) { return "wrong", nil }
	slow := func(time.Duration) (string, error) { time.Sleep(20 * time.Minute); return "right", nil }
	for name, c := range map[string]struct {
		host
		place, why string
		within     time.Duration
	}{
		"there":            {host{"ssd": from(0, nil)}, "ssd", "", 0},
		"late":             {host{"ssd": from(50*time.Minute, fs.ErrNotExist)}, "ssd", "does not exist", 50*time.Minute + time.Second},
		"sick for a while": {host{"ssd": from(time.Minute, syscall.EIO)}, "ssd", "input/output", time.Minute + time.Second},
		"slow":             {host{"ssd": slow}, "ssd", "does not answer", 20 * time.Minute},
		"renamed":          {host{"other": from(0, nil)}, "other", "", 0},
		"swapped and late": {host{"ssd": wrong, "other": from(time.Minute, fs.ErrNotExist)}, "other", "not fit", 75 * time.Second},
		"dead":             {host{"ssd": wrong}, "", "not fit", time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			place, took, whys, err := c.find()
			if place != c.place || took > c.within || errors.Is(err, ErrDiscarded) != (place == "") {
				t.Errorf("%s: found at %q after %v; error: %v", name, place, took, err)
			}
			if len(whys) > 0 != (c.why != "") || len(whys) > 0 && !strings.Contains(whys[0].Error(), c.why) {
				t.Errorf("%s: it was missing %d times: %v", name, len(whys), whys[:min(len(whys), 1)])
			}
		})
	}
}
