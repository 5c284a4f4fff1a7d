package page

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/wire"
)

// TestAddress checks that the URL keeps the sort order and the filter, so that going back restores them.
func TestAddress(t *testing.T) {
	p := open(t, busy(20, 4), "servers")
	first := func(want string) {
		t.Helper()
		p.until(fmt.Sprintf("document.querySelector('tbody tr td')?.innerText === %q", want))
	}
	first("10.0.1.21:9422")
	p.click("server")
	p.click("server")
	first("10.0.1.40:9422")
	p.until("location.hash === '#servers?sort=-server'")
	p.do(chromedp.SendKeys("input[type=search]", "store7 up"))
	first("10.0.1.27:9422")
	p.see("1 of 20 chunkservers")
	p.until("location.hash === '#servers?sort=-server&filter=store7+up'")
	p.click("10.0.1.27:9422")
	p.see("identity c0000007", "90% hits", "/srv/nvme, ok, 2.0 TiB written", "80% hits", "backlog 5.0 MiB of 1.0 GiB")
	p.do(chromedp.NavigateBack())
	first("10.0.1.27:9422")
	p.until("document.querySelector('input')?.value === 'store7 up'")
	p.do(chromedp.Reload())
	first("10.0.1.27:9422")
	p.do(chromedp.NavigateBack())
	p.until("location.hash === '#servers?sort=server'")
	first("10.0.1.21:9422")
}

// TestAsksOnlyWhatItShows checks that the page requests only the data of the view that it shows.
func TestAsksOnlyWhatItShows(t *testing.T) {
	p := open(t, busy(3, 2), "masters")
	p.see("node1 leads")
	for _, name := range []string{"missing", "openfiles", "locks", "operations", "top", "history", "quotas"} {
		if n := p.requests(name); n > 0 {
			t.Errorf("the masters' view asked for %s %d times", name, n)
		}
	}
	p.click("Who uses it now")
	p.see("backup:/mnt/varve")
	p.click("Masters")
	p.see("node1 leads")
	before, top := p.requests("status"), p.requests("top")
	goesOn := func() bool { return p.requests("status") >= before+6 }
	if err := process.Await(process.Patience, "it goes on with what it shows", goesOn); err != nil {
		t.Fatal(err)
	}
	if n := p.requests("top"); n > top+1 {
		t.Errorf("a view that is not shown any more asked %d times", n-top)
	}
}

// TestCommand checks that a suggested command can be copied without the clipboard API, which needs TLS.
func TestCommand(t *testing.T) {
	p := open(t, troubled(), "")
	p.see("ssh store2")
	eval[any](p, `navigator.clipboard.writeText = () => Promise.reject(new Error("no TLS"));
		document.addEventListener("copy", () => { window.copied = document.activeElement.value }); null`)
	p.do(chromedp.Click("li:nth-child(2) varve-command button"))
	p.until(`window.copied === "ssh store2 systemctl restart varve-chunkd"`)
	p.see("Copied")
}

// TestChart reads a chart at a moment, by mouse and by keyboard.
func TestChart(t *testing.T) {
	p := open(t, busy(3, 2), "charts?span=day")
	p.until("document.querySelectorAll('varve-chart svg').length >= 4")
	box := eval[struct{ X, Y, Width, Height float64 }](p, "(({x, y, width, height}) => ({X: x, Y: y, Width: width, Height: height}))(document.querySelector('varve-chart svg').getBoundingClientRect())")
	at := func(share float64) (x, y float64) { return box.X + 62 + share*(box.Width-70), box.Y + 50 }
	values := "[...document.querySelectorAll('varve-chart')].map((c) => c.querySelector('.when').textContent && c.querySelector('dd').textContent)"
	x, y := at(0.9)
	p.do(chromedp.MouseEvent("mouseMoved", x, y))
	p.until(values + ".every((v) => v && v !== '–')") // all charts show the same moment
	x, y = at(0.36)
	p.do(chromedp.MouseEvent("mouseMoved", x, y))
	p.until(values + ".every((v) => v === '–')") // there is no data for that moment
	x, y = at(0.5)
	p.do(chromedp.MouseClickXY(x, y))
	p.until("/at=\\d+/.test(location.hash)")
	p.do(chromedp.Reload())
	p.until("document.querySelectorAll('varve-chart svg').length >= 4 && " + values + ".every((v) => v && v !== '–')")
	eval[any](p, "document.querySelector('varve-chart').focus()")
	p.do(chromedp.KeyEvent("\u001b")) // Escape
	p.until("!location.hash.includes('at=') && " + values + ".every((v) => v === '')")
}

// TestLargeCluster checks that with 12,000 disks the page has few DOM elements, wherever the table is scrolled to.
func TestLargeCluster(t *testing.T) {
	p := open(t, busy(1000, 12), "")
	few := func(where string) {
		t.Helper()
		if n := eval[int](p, "document.querySelectorAll('*').length"); n > 4000 {
			t.Errorf("%s has %d elements", where, n)
		}
	}
	p.see("12,000 of 12,000 in order")
	few("the overview")
	p.click("Chunkservers")
	p.see("1,000 chunkservers", "10.0.1.21:9422")
	few("the chunkservers' view")
	p.click("Disks")
	p.see("12,000 disks")
	few("the disks' view")
	p.do(chromedp.EmulateViewport(1366, 2400)) // a larger window has more rows
	p.until("[...document.querySelectorAll('tbody tr:not(.space)')].at(-1).getBoundingClientRect().bottom >= document.querySelector('.scroll').getBoundingClientRect().bottom")
	p.click("server")
	p.see("10.0.1.21:9422")
	eval[any](p, "document.querySelector('.scroll').scrollTo(0, 1e9), null")
	p.see("10.0.5.220:9422")
	few("the end of the disks' view")
	p.do(chromedp.SendKeys("input[type=search]", "10.0.3.77:9422"))
	p.see("12 of 12,000 disks")
	few("a filtered view")
}

// TestMasterGone checks the page while the master stops answering, and when it comes back.
func TestMasterGone(t *testing.T) {
	a, gone := busy(3, 2), atomic.Bool{}
	s := a["status"]
	a["status"] = func(url.Values) any {
		if gone.Load() {
			return errors.New("the master stops")
		}
		return s
	}
	p := open(t, a, "")
	p.see("All data is safe")
	gone.Store(true)
	p.see("No answer from this master", "the master stops. What stands below is from", "backup:/mnt/varve")
	gone.Store(false)
	p.see("All data is safe")
}

// TestWrongAddresses opens URLs to which no link of the page leads.
func TestWrongAddresses(t *testing.T) {
	p := open(t, busy(3, 2), "constructor")
	p.see("All data is safe")
	for address, want := range map[string]string{
		"charts?span=week&at=noon":                "Point at a chart",
		"files?openfiles.parts=-3&locks.parts=x":  "/projects/p0/data.bin",
		"disks?sort=nothing&during=never&filter=": "/data/disk2",
		"disk":                      "The masters know no such disk",
		"server?id=__proto__":       "The masters know no chunkserver with this identity",
		"mount?session=%E0%A4%A&&=": "This mount has ended",
		"?":                         "All data is safe",
	} {
		eval[any](p, fmt.Sprintf("location.hash = %q, null", address))
		p.see(want)
	}
	if n := p.requests("history"); n > 20 {
		t.Errorf("the history was asked for %d times", n)
	}
}

// TestRefreshDisturbsNobody checks that a refresh keeps the user's focus, typed text and selection.
func TestRefreshDisturbsNobody(t *testing.T) {
	a := busy(20, 2)
	s, n := status(a), atomic.Uint64{}
	a["status"] = func(url.Values) any {
		next := *s
		next.Mounts = slices.Clone(s.Mounts)
		next.Mounts[3].Written = n.Add(1) << 30
		return &next
	}
	p := open(t, a, "mounts")
	refreshed := func() {
		t.Helper()
		p.until(fmt.Sprintf("Number(/(\\d+)(\\.0)? GiB.s/.exec(document.body.innerText)?.[1]) >= %d", n.Load()+2))
	}
	p.see("backup:/mnt/varve")
	p.do(chromedp.SendKeys("input", "backup"))
	eval[any](p, "document.querySelector('input').setSelectionRange(1, 3), null")
	refreshed()
	p.until("document.activeElement.value === 'backup' && document.activeElement.selectionStart === 1")
	eval[any](p, "document.querySelector('tbody a').focus(), getSelection().selectAllChildren(document.querySelector('tbody td')), null")
	refreshed()
	p.until("document.activeElement.innerText === 'backup:/mnt/varve' && getSelection().toString() === 'backup:/mnt/varve'")
}

// TestYoungHistory checks that charts begin at the first sample if the history is only a few minutes long.
func TestYoungHistory(t *testing.T) {
	a := busy(3, 2)
	a["history"] = func(args url.Values) any {
		h := history(args).(wire.History)
		for i := range h.Series {
			clear(h.Series[i].Values[:len(h.Series[i].Values)-300])
		}
		return h
	}
	p := open(t, a, "charts")
	p.until("document.querySelector('varve-chart svg')?.getAttribute('aria-label').includes('the last 5 min.')")
}

// TestCausesAndFailovers: the overview begins with what is down, and its charts mark each failover.
func TestCausesAndFailovers(t *testing.T) {
	a := busy(3, 2)
	s := a["status"].(*wire.Status)
	s.Advice = []wire.Problem{
		{Kind: "under-goal", Level: wire.LevelRisk, Text: "consequence"},
		{Kind: "server-down", Level: wire.LevelWarning, Text: "cause"},
	}
	a["events"] = wire.EventList{Events: []wire.Event{
		{Time: s.Time - int64(40*time.Minute), Kind: wire.EventMasterFailover},
		{Time: s.Time - int64(20*time.Minute), Kind: wire.EventMasterFailover},
	}}
	p := open(t, a, "overview")
	p.until("document.querySelector('.problems li')?.textContent.includes('cause')")
	p.until("document.querySelector('varve-chart')?.querySelectorAll('.event').length === 2")
}
