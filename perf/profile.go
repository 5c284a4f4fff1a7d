package perf

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// profile is a CPU profile of a Go program.
type profile []stack

// stack is where a program was found so many times.
type stack struct {
	functions []string
	samples   int
	time      time.Duration
}

// module is what the names of our functions begin with.
const module = "github.com/varvefs/varve/"

// within sums what was spent in some of our functions and in all that they call.
func (p profile) within(functions []string) (samples int, d time.Duration) {
	for _, s := range p {
		if slices.ContainsFunc(functions, func(f string) bool { return slices.Contains(s.functions, module+f) }) {
			samples, d = samples+s.samples, d+s.time
		}
	}
	return samples, d
}

// takeProfile profiles the daemon with an HTTP address for whole seconds.
func takeProfile(ctx context.Context, addr string, d time.Duration) (p profile, err error) {
	err = fetch(ctx, "http://"+addr+"/debug/pprof/profile?seconds="+seconds(d), func(r io.Reader) (err error) {
		p, err = readProfile(r)
		return err
	})
	return p, err
}

var errNoPage = errors.New("there is no such page")

// fetch has read take a page of a daemon.
func fetch(ctx context.Context, url string, read func(io.Reader) error) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	reply, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	switch reply.StatusCode {
	case http.StatusOK:
		return read(reply.Body)
	case http.StatusNotFound:
		return fmt.Errorf("%s: %w", url, errNoPage)
	}
	return fmt.Errorf("%s: %s", url, reply.Status)
}

// The fields of pprof's profile.proto that are read.
const (
	profileSample, profileLocation, profileFunction, profileString = 2, 4, 5, 6
	sampleLocation, sampleValue                                    = 1, 2
	locationID, locationLine                                       = 1, 4
	lineFunction                                                   = 1
	functionID, functionName                                       = 1, 2
)

func readProfile(r io.Reader) (p profile, err error) {
	if r, err = gzip.NewReader(r); err != nil {
		return nil, err
	}
	all, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	var d protoDecoder
	texts, names, places := d.values(all, profileString), map[uint64]string{}, map[uint64][]string{}
	for _, f := range d.values(all, profileFunction) {
		if i := d.number(f, functionName); i < uint64(len(texts)) {
			names[d.number(f, functionID)] = string(texts[i])
		}
	}
	for _, l := range d.values(all, profileLocation) {
		id := d.number(l, locationID)
		for _, line := range d.values(l, locationLine) { // several where calls are inlined
			places[id] = append(places[id], names[d.number(line, lineFunction)])
		}
	}
	for _, sample := range d.values(all, profileSample) {
		v := d.numbers(sample, sampleValue)
		if len(v) != 2 {
			return nil, errors.New("the profile is not one of processor time")
		}
		s := stack{samples: int(v[0]), time: time.Duration(v[1])}
		for _, id := range d.numbers(sample, sampleLocation) {
			s.functions = append(s.functions, places[id]...)
		}
		p = append(p, s)
	}
	return p, d.err
}

// protoDecoder picks fields from messages of Protocol Buffers, and keeps an error for the end.
type protoDecoder struct{ err error }

// values returns the bytes of each occurrence of a field.
func (d *protoDecoder) values(message []byte, field protowire.Number) (list [][]byte) {
	for len(message) > 0 {
		number, kind, n := protowire.ConsumeField(message)
		if n < 0 {
			d.err = protowire.ParseError(n)
			return nil
		}
		if number == field {
			value := message[protowire.SizeTag(number):n]
			if kind == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			list = append(list, value)
		}
		message = message[n:]
	}
	return list
}

// numbers returns those of a repeated field, packed or not.
func (d *protoDecoder) numbers(message []byte, field protowire.Number) (list []uint64) {
	for b := slices.Concat(d.values(message, field)...); len(b) > 0; {
		v, n := protowire.ConsumeVarint(b)
		if n < 0 {
			d.err = protowire.ParseError(n)
			return nil
		}
		list, b = append(list, v), b[n:]
	}
	return list
}

// number returns 0 for a field that is absent.
func (d *protoDecoder) number(message []byte, field protowire.Number) uint64 {
	return append(d.numbers(message, field), 0)[0]
}
