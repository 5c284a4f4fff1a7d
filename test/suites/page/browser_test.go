package page

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/web"
)

// browser is the context of the one tab that all tests use in turn.
var browser context.Context

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "varve-page-")
	var end context.CancelFunc
	if err == nil {
		defer os.RemoveAll(dir)
		browser, end, err = Browser(context.Background(), dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer end()
	return m.Run()
}

// tab is the page of a made-up cluster in the browser.
type tab struct {
	t   *testing.T
	ctx context.Context
	url string

	mu    sync.Mutex
	asked map[string]int // number of requests by path
	wrong []string       // errors of scripts, and requests to other servers
}

// open shows a view of the page, as in "disks?sort=used". At the end of the test nothing may have gone wrong.
func open(t *testing.T, a answers, view string) *tab {
	t.Helper()
	return openAt(t, func(p *tab) http.Handler { return p.serve(a) }, view)
}

// openAt is like open, but the caller supplies the HTTP handler.
func openAt(t *testing.T, server func(*tab) http.Handler, view string) *tab {
	t.Helper()
	if err := chromedp.Do(browser); err != nil { // starts the browser, which lives as long as this context
		t.Fatal(err)
	}
	p := &tab{t: t, asked: map[string]int{}}
	s := httptest.NewServer(server(p))
	t.Cleanup(s.Close)
	p.url = s.URL
	ctx, end := context.WithCancel(browser)
	t.Cleanup(end)
	if err := chromedp.Listen(ctx, p.hear); err != nil {
		t.Fatal(err)
	}
	limited, stop := context.WithTimeout(ctx, latency.Bound(2*time.Minute))
	t.Cleanup(stop)
	p.ctx = limited
	t.Cleanup(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, text := range p.wrong {
			t.Error(text)
		}
	})
	t.Cleanup(func() { p.do(chromedp.Navigate("about:blank")) })
	if _, err := chromedp.Call(p.ctx, network.Enable, network.EnableParams{}); err != nil {
		t.Fatal(err)
	}
	p.do(chromedp.EmulateViewport(1366, 768), chromedp.Navigate(p.url+"/#"+view))
	return p
}

// serve returns a handler that serves the real page, with these made-up answers of a master.
func (p *tab) serve(a answers) http.Handler {
	pages, mux := http.NewServeMux(), http.NewServeMux()
	web.Register(pages, nil)
	mux.Handle("/", pages)
	mux.HandleFunc("GET /api/{name}", func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		p.asked[r.PathValue("name")]++
		p.mu.Unlock()
		answer, ok := a[r.PathValue("name")]
		if f, is := answer.(func(url.Values) any); is {
			answer = f(r.URL.Query())
		}
		w.Header().Set("Content-Type", "application/json")
		if err, is := answer.(error); is {
			w.WriteHeader(http.StatusServiceUnavailable)
			answer = map[string]string{"error": err.Error()}
		}
		if !ok {
			http.NotFound(w, r)
			return
		}
		_ = json.NewEncoder(w).Encode(answer) // the tab may have been closed
	})
	return mux
}

// hear records the browser events that fail the test: script errors, log entries, and requests to other servers.
func (p *tab) hear(event any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		text := e.ExceptionDetails.Text
		if x := e.ExceptionDetails.Exception; x != nil {
			text += " " + x.Description
		}
		p.wrong = append(p.wrong, "a script failed: "+text)
	case *log.EventEntryAdded:
		if e.Entry.Source != log.EntrySourceNetwork { // network entries only report answers like 404
			p.wrong = append(p.wrong, fmt.Sprintf("the browser says: %s %s", e.Entry.Source, e.Entry.Text))
		}
	case *network.EventRequestWillBeSent:
		if u := e.Request.URL; !strings.HasPrefix(u, p.url+"/") {
			p.wrong = append(p.wrong, "the page asked "+u)
		}
	}
}

func (p *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	if err := chromedp.Do(p.ctx, steps...); err != nil {
		p.t.Fatal(err)
	}
}

// eval is the value of an expression in the page.
func eval[T any](p *tab, expression string) T {
	p.t.Helper()
	v, err := chromedp.Run(p.ctx, chromedp.Evaluate[T](expression))
	if err != nil {
		p.t.Fatalf("%s: %v", expression, err)
	}
	return v
}

// until waits for an expression to become true.
func (p *tab) until(expression string) {
	p.t.Helper()
	patient := chromedp.WithPollingTimeout(latency.Bound(30 * time.Second))
	often := chromedp.WithPollingInterval(50 * time.Millisecond) // by default the browser draws a frame for each look
	if _, err := chromedp.Run(p.ctx, chromedp.Poll[chromedp.Void](expression, patient, often)); err != nil {
		p.t.Fatalf("%s: %v; the page says\n%s", expression, err, eval[string](p, "document.body.innerText"))
	}
}

// see waits until the page shows all these texts.
func (p *tab) see(wants ...string) {
	p.t.Helper()
	for _, want := range wants {
		quoted, _ := json.Marshal(want)
		p.until(fmt.Sprintf("document.body.innerText.replace(/\\s+/g, ' ').includes(%s)", quoted))
	}
}

// click clicks the first link or button whose text is text, or begins with text and a blank.
func (p *tab) click(text string) {
	p.t.Helper()
	quoted, _ := json.Marshal(text)
	find := fmt.Sprintf("[...document.querySelectorAll('a, button')].find((e) => (e.innerText.replace(/\\s+/g, ' ').trim() + ' ').startsWith(%s + ' '))", quoted)
	p.until(find + " !== undefined")
	eval[chromedp.Void](p, find+".click()")
}

// requests returns how often the page has requested name.
func (p *tab) requests(name string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.asked[name]
}
