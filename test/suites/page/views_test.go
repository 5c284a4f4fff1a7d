package page

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/varvefs/varve/wire"
)

// views lists all views of the page, by their labels in the navigation.
var views = []string{
	"overview", "now", "charts", "servers", "disks", "chunks", "space", "mounts", "operations", "files", "masters",
	"moves", "events",
}

var titles = map[string]string{
	"overview": "Overview", "now": "Who uses it now", "charts": "Charts", "servers": "Chunkservers", "disks": "Disks", "chunks": "Chunks", "space": "Space and quotas",
	"mounts": "Mounts", "operations": "Operations", "files": "Open files and locks", "masters": "Masters",
	"moves": "Moves", "events": "Events",
}

// walk clicks through all views, and checks that each shows the texts that wants has for it.
func walk(t *testing.T, a answers, wants map[string][]string) *tab {
	t.Helper()
	p := open(t, a, "")
	for _, v := range views {
		p.click(titles[v])
		p.until("document.querySelector('h1').textContent === '" + titles[v] + "'")
		p.until("!document.body.innerText.includes('Asking the master')")
		p.see(wants[v]...)
	}
	return p
}

func TestBusyCluster(t *testing.T) {
	walk(t, busy(6, 4), map[string][]string{
		"overview":   {"All data is safe", "96.0 TiB free", "4.0 TiB of it in the trash", "6 of 6 up", "24 of 24 in order", "12 connected", "node1 leads", "backup:/mnt/varve connected 412 MiB/s"},
		"now":        {"Rates of the last 5 s", "backup:/mnt/varve", "1004", "anna", "/projects/p3/data.bin", "10.0.1.21:9422"},
		"servers":    {"10.0.1.21:9422", "store1", "rackA"},
		"disks":      {"24 disks", "/data/disk1"},
		"chunks":     {"There is nothing to copy", "8,199,988", "None: every chunk has a usable copy"},
		"space":      {"120,000 objects", "user 1004 realsize 100 % exceeded", "/home/anna length 99 % nearly full", "group 50", "user anna", "41,000 chunks"},
		"mounts":     {"12 mounts", "web12:/mnt/varve"},
		"operations": {"lookup", "fsync", "9,000"},
		"files":      {"/projects/p0/data.bin", "waits", "4,096 to 8,191"},
		"masters":    {"node1 leads, in epoch 7", "standby", "the leader's process has died"},
	})
}

func TestCredentials(t *testing.T) {
	a := busy(2, 1)
	s := status(a)
	s.Mounts[0].Credential = "render"
	s.Access = &wire.CredentialList{
		Credentials: []wire.CredentialInfo{
			{Name: "render", Path: "/film", Mounts: 1, Mapping: &wire.Mapping{Who: wire.MapRoot, Uid: 7, Gid: 8}},
		},
		Refusals: []wire.Refusal{{Name: "guest", IP: "10.9.9.9", Reason: "has expired", Count: 3, Time: s.Time}},
		Revoked:  []wire.RevokedKey{{Name: "intern", Time: s.Time}},
	}
	open(t, a, "mounts").see("render 10.0.9.1", "(cluster key) 10.0.9.2", "render /film rw, map-root 7:8 anywhere never 1",
		"10.9.9.9 the credential guest has expired 3", "intern the credential")
}

func TestEmptyCluster(t *testing.T) {
	walk(t, empty(), map[string][]string{
		"overview": {"All data is safe", "0 of 0 up", "No mount is connected"},
		"now":      {"Nobody uses any"}, "charts": {"Nothing is known of that time"}, "servers": {"No chunkserver has ever connected"}, "disks": {"No disks"},
		"chunks": {"There are no chunks"}, "space": {"There are no quotas"}, "mounts": {"No mounts"}, "operations": {"No mounts"}, "files": {"No locks"}, "masters": {"None is known"},
	})
}

func TestClusterInTrouble(t *testing.T) {
	p := walk(t, troubled(), map[string][]string{
		"overview": {"Some data cannot be read", "61,000 chunks have to be copied", "Done in about 2 h 11 min", "2 chunks have no usable copy", "Start it again.", "ssh store2 systemctl restart varve-chunkd", "5 of 6 up", "1 lost"},
		"servers":  {"down", "maintenance", "draining", "Racks", "dc1|r1 3 3 of 3", "dc1|r2 3 2 of 3"},
		"moves": {
			"repair chunks have too few copies 61,000 3.0 TiB", "repair comes first", "10.0.1.24:9422 all draining 75 %",
			"/data/disk2 can be removed 100 %", "100 MiB/s, 20 % of disk time",
		},
		"disks":  {"/data/disk3 10.0.1.25:9422 store5 slow", "full"},
		"chunks": {"/projects/p1/data.bin", "/projects/links/same.bin", "60,998", "no keep: it needs 3 racks"},
		"mounts": {"lost"},
		"events": {
			"server-lost 10.0.1.22:9422 connection reset; flapping, events left out: 14", "Show 7 earlier events",
			"maintenance-begun 10.0.1.26:9422 for 1h0m0s anna@ws1.example.org (10.0.0.7)",
		},
	})
	p.click("Overview")
	p.click("See the files")
	p.see("/projects/p1/data.bin /projects/links/same.bin")
	p.click("Chunkservers")
	p.click("10.0.1.22:9422") // the lost chunkserver, to see which files wait for it
	p.see("Files that wait for it", "/projects/p1/data.bin", "14 min ago", "server-lost")
	p.click("/data/disk1")
	p.see("Disk /data/disk1 of 10.0.1.22:9422 down", "of pass 10")
	p.click("Mounts")
	p.click("web3:/mnt/varve")
	p.see("web3:/mnt/varve lost", "44 s ago", "getattr")
}

func TestClusterWithoutLeader(t *testing.T) {
	p := walk(t, leaderless(), map[string][]string{
		"overview": {"Nobody can tell whether data is safe", "No master leads: 1 of 3 voters answers", "ssh node1 systemctl restart varve-master", "no leader", "as node1 said at"},
		"now":      {"No answer: no master leads"}, "operations": {"No answer: no master leads"}, "files": {"No answer: no master leads"}, "space": {"No answer: no master leads"},
		"masters": {"No master leads", "down (leader)"},
	})
	p.click("Overview")
	p.until(`[['.verdict .mark', 'backgroundColor'], ['#safety', 'color'], ['.problems li', 'borderLeftColor']].every(
		([what, part]) => getComputedStyle(document.querySelector(what) ?? document.body)[part] === 'rgb(179, 38, 30)')`) // red
}

// TestNoColumnIsCutOff: with names of real lengths every table fits a common screen. The page offers the columns that
// it has left out to make it fit.
func TestNoColumnIsCutOff(t *testing.T) {
	p := open(t, wordy(), "")
	p.do(chromedp.EmulateViewport(1440, 900))
	for _, v := range views {
		p.click(titles[v])
		p.until("document.querySelector('h1').textContent === '" + titles[v] + "' && !document.body.innerText.includes('Asking the master')")
		p.until("[...document.querySelectorAll('.scroll')].every((e) => e.scrollWidth <= e.clientWidth)")
	}
	p.click("Disks")
	p.see("more columns")
	p.click("Show")
	p.see("scrub", "Show only the columns that fit")
}

// TestOlderMaster has a master that knows only the status, and no advice in it.
func TestOlderMaster(t *testing.T) {
	not := []string{"The master does not tell this. It is probably of an older version."}
	walk(t, older(), map[string][]string{
		"overview": append(not, "Some data cannot be read", "Chunkserver 10.0.1.22:9422 is not connected", "backup:/mnt/varve"),
		"now":      not, "charts": not, "chunks": append(not, "60,998"), "space": append(not, "/home/anna"), "operations": not, "files": not, "masters": {"node1 leads"},
		"events": not,
	})
}

// TestHostileNames has markup, quotes and control characters in all names: they are shown as text.
func TestHostileNames(t *testing.T) {
	p := open(t, hostile(), "")
	check := func(where string) {
		t.Helper()
		p.see(`<img src=x onerror="document.title='owned'">"'&amp;\u202egnp.\u2066\n\t\x1b[31m` + "`$(id)`" + `\u200b\xfc</script><script>fail()</script>`)
		if n := eval[int](p, "document.querySelectorAll('img, iframe, object, script:not([src]), [style], [onerror]').length"); n != 0 {
			t.Errorf("%s: %d elements were made of names", where, n)
		}
		if eval[bool](p, `/[\u202a-\u202e\u2066-\u2069\u200b\x1b]/.test(document.body.textContent)`) {
			t.Errorf("%s: characters that steer are not written out", where)
		}
		if title := eval[string](p, "document.title"); !strings.HasSuffix(title, "– Varve") {
			t.Errorf("%s: the title is %q", where, title)
		}
	}
	for _, v := range views {
		p.click(titles[v])
		p.until("document.querySelector('h1').textContent === '" + titles[v] + "'")
		p.until("!document.body.innerText.includes('Asking the master')")
		check(v)
	}
	for list, kind := range map[string]string{"Chunkservers": "Chunkserver", "Disks": "Disk", "Mounts": "Mount"} {
		p.click(list)
		p.until("document.querySelector('tbody a') !== null && document.querySelector('h1').textContent === '" + list + "'")
		eval[any](p, "document.querySelector('tbody a').click()")
		p.until("document.querySelector('h1').textContent === '" + kind + "' && !document.body.innerText.includes('any more')")
		check(kind)
	}
}
