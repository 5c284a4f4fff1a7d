package web

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	freshFor    = time.Second // an answer is given to whoever asks the same within this time
	askPatience = 10 * time.Second
	answersMost = 256  // that are kept
	packFrom    = 1024 // shorter answers are not worth compressing
)

// argument is one that an address takes.
type argument struct {
	name   string
	number bool
}

// question is what stands behind an address.
type question struct {
	what string
	args []argument
}

var from = argument{"from", true}

// questions are those that only look, by the last part of their address.
var questions = map[string]question{
	"status":     {what: wire.AskStatus},
	"missing":    {wire.AskMissing, []argument{from}},
	"openfiles":  {wire.AskOpenFiles, []argument{{"session", false}, from}},
	"locks":      {wire.AskLocks, []argument{from}},
	"operations": {what: wire.AskOperations},
	"classes":    {what: wire.AskClasses},
	"top":        {what: wire.AskTop},
	"history":    {wire.AskHistory, []argument{{"of", false}, {"span", false}}},
	"quotas":     {wire.AskListQuotas, []argument{from}},
	"events": {wire.AskEvents, []argument{
		{"after", true}, {"since", true}, {"kind", false}, {"subject", false}, {"count", true},
	}},
}

// api answers them.
type api struct {
	m     Master
	mu    sync.Mutex
	known map[string]*answer // by question and arguments
}

// answer is one that is there, or on its way.
type answer struct {
	ready chan struct{} // closed when the rest is there
	until time.Time
	code  int
	text  []byte

	packing sync.Once
	packed  []byte
}

func newAPI(m Master) *api { return &api{m: m, known: map[string]*answer{}} }

func (a *api) serve(w http.ResponseWriter, r *http.Request) {
	q, ok := questions[path.Base(r.URL.Path)]
	if !ok {
		fail(w, r, http.StatusNotFound, "there is no "+r.URL.Path)
		return
	}
	args, err := q.arguments(r.URL.Query())
	if err != nil {
		fail(w, r, http.StatusBadRequest, err.Error())
		return
	}
	got := a.ask(q.what, args)
	select {
	case <-got.ready:
		write(w, r, got)
	case <-r.Context().Done():
	}
}

// arguments makes JSON of those of an address.
func (q *question) arguments(given url.Values) ([]byte, error) {
	args := map[string]any{}
	for name, values := range given {
		i := slices.IndexFunc(q.args, func(a argument) bool { return a.name == name })
		switch {
		case i < 0:
			return nil, fmt.Errorf("there is no argument %q", name)
		case len(values) > 1:
			return nil, fmt.Errorf("%s is given %d times", name, len(values))
		case !q.args[i].number:
			args[name] = values[0]
			continue
		}
		n, err := strconv.ParseUint(values[0], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%s is %q, which is no number", name, values[0])
		}
		args[name] = n
	}
	return json.Marshal(args)
}

// ask gives the answer of this second, which may be on its way still.
func (a *api) ask(what string, args []byte) *answer {
	key, now := what+string(args), time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	if old := a.known[key]; old != nil && (old.until.IsZero() || now.Before(old.until)) {
		return old
	}
	if len(a.known) >= answersMost {
		for k, old := range a.known {
			if !old.until.IsZero() && now.After(old.until) {
				delete(a.known, k)
			}
		}
	}
	got := &answer{ready: make(chan struct{})}
	if len(a.known) < answersMost {
		a.known[key] = got
	}
	go func() {
		code, text := a.fetch(what, args)
		a.mu.Lock()
		got.code, got.text, got.until = code, text, time.Now().Add(freshFor)
		a.mu.Unlock()
		close(got.ready)
	}()
	return got
}

// fetch has the master answer.
func (a *api) fetch(what string, args []byte) (code int, text []byte) {
	var err error
	if what == wire.AskStatus {
		text, err = json.Marshal(a.m.Status())
	} else {
		ctx, cancel := context.WithTimeout(context.Background(), askPatience)
		defer cancel()
		text, err = a.m.Ask(ctx, what, args)
	}
	if err != nil {
		return httpCode(err), errorText(err.Error())
	}
	return http.StatusOK, text
}

func errorText(sentence string) []byte {
	text, err := json.Marshal(map[string]string{"error": sentence})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return text
}

// httpCode says in HTTP's words what went wrong.
func httpCode(err error) int {
	switch status.CodeOf(err) {
	case status.Invalid, status.BadMessage:
		return http.StatusBadRequest
	case status.NotFound, status.NotKnown, status.Stale:
		return http.StatusNotFound
	case status.Unsupported:
		return http.StatusNotImplemented
	case status.NotLeader, status.Closed, status.Again, status.Busy:
		return http.StatusServiceUnavailable
	case status.Timeout:
		return http.StatusGatewayTimeout
	}
	return http.StatusInternalServerError
}

// fail answers with an error.
func fail(w http.ResponseWriter, r *http.Request, code int, sentence string) {
	write(w, r, &answer{code: code, text: errorText(sentence)})
}

// write sends an answer, compressed if the browser can take that.
func write(w http.ResponseWriter, r *http.Request, a *answer) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	text := a.text
	if len(text) >= packFrom {
		w.Header().Set("Vary", "Accept-Encoding")
		if takesGzip(r) {
			a.packing.Do(a.pack)
			text = a.packed
			w.Header().Set("Content-Encoding", "gzip")
		}
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(a.code)
	_, _ = w.Write(text) // who does not listen any more needs no answer
}

func (a *answer) pack() {
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	if err == nil {
		_, err = z.Write(a.text)
	}
	if err == nil {
		err = z.Close()
	}
	if err != nil {
		panic("BUG: " + err.Error())
	}
	a.packed = b.Bytes()
}

// takesGzip says whether a browser accepts gzip: "gzip;q=0" is a refusal.
func takesGzip(r *http.Request) bool {
	for part := range strings.SplitSeq(strings.Join(r.Header.Values("Accept-Encoding"), ","), ",") {
		name, weight, _ := strings.Cut(strings.TrimSpace(part), ";")
		if strings.TrimSpace(name) == "gzip" {
			q, err := strconv.ParseFloat(strings.TrimPrefix(strings.ReplaceAll(weight, " ", ""), "q="), 64)
			return err != nil || q > 0
		}
	}
	return false
}
