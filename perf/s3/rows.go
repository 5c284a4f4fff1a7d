package main

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
)

// objects are those of one size.
type objects struct {
	keys        []string
	size, piece int // bytes of each, and of a request
}

type row struct {
	name string
	*objects
	prepare func(*site) error
	run     func(*objects) error
}

var rows = sync.OnceValue(func() (list []row) {
	warm := func(*site) error { return nil }
	for _, kind := range []struct {
		name string
		*objects
	}{
		{"4 KiB", &objects{make([]string, 1000), 4 << 10, 4 << 10}},
		{"1 MiB", &objects{make([]string, 256), 1 << 20, 1 << 20}},
		{fmt.Sprintf("%d MiB in parts of %d MiB", *large, *part), &objects{make([]string, 1), *large << 20, *part << 20}},
	} {
		if !strings.Contains(kind.name, *only) {
			continue
		}
		list = append(list,
			row{"PUT " + kind.name, kind.objects, warm, (*objects).put},
			row{"GET " + kind.name + ", cold", kind.objects, (*site).cool, (*objects).get},
			row{"GET " + kind.name + ", again", kind.objects, warm, (*objects).get})
	}
	return list
})

func (o *objects) amount() (float64, string) {
	if o.size < 1<<20 {
		return float64(len(o.keys)), "objects/s"
	}
	return float64(len(o.keys)*o.size) / 1e6, "MB/s"
}

var payload = sync.OnceValue(func() []byte {
	b := make([]byte, *part<<20)
	_, _ = rand.Read(b) // it cannot fail
	return b
})

// inParallel has the clients do the jobs 0 to n-1.
func inParallel(n int, job func(i int) error) error {
	var next atomic.Int64
	var all sync.WaitGroup
	errs := make([]error, *clients)
	for c := range errs {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && errs[c] == nil; i = int(next.Add(1)) - 1 {
				errs[c] = job(i)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// put writes objects with new keys, which have no order.
func (o *objects) put() error {
	prefix := rand.Text()
	return inParallel(len(o.keys), func(i int) error {
		o.keys[i] = bucket + "/" + prefix + "/" + rand.Text()
		if o.piece < o.size {
			return o.putParts(o.keys[i])
		}
		return client.Put(o.keys[i], nil, payload()[:o.size])
	})
}

func (o *objects) putParts(key string) error {
	upload, err := client.Begin(key, o.size/o.piece)
	if err == nil {
		err = inParallel(o.size/o.piece, func(i int) error { return client.PutPart(upload, i, payload()) })
	}
	if err != nil {
		return err
	}
	return client.Complete(upload)
}

// get reads a large object in ranges, as the usual clients do.
func (o *objects) get() error {
	pieces := o.size / o.piece
	return inParallel(len(o.keys)*pieces, func(i int) error {
		header, from := http.Header{}, i%pieces*o.piece
		if pieces > 1 {
			header.Set("Range", fmt.Sprintf("bytes=%d-%d", from, from+o.piece-1))
		}
		rest := expected(payload()[:o.piece])
		_, err := client.Do(http.MethodGet, o.keys[i/pieces], header, nil, &rest)
		if err == nil && len(rest) > 0 {
			return io.ErrUnexpectedEOF
		}
		return err
	})
}

// expected is a writer that takes only these bytes.
type expected []byte

func (e *expected) Write(p []byte) (int, error) {
	rest, ok := bytes.CutPrefix(*e, p)
	if *e = rest; !ok {
		return 0, errors.New("an object has wrong bytes")
	}
	return len(p), nil
}
