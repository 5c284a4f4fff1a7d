package page

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// TestPictures leaves pictures of all views, for people to look at.
func TestPictures(t *testing.T) {
	dir := os.Getenv("VARVE_PICTURES")
	if dir == "" {
		t.Skip("makes pictures in VARVE_PICTURES")
	}
	sizes := map[string][2]int64{"phone": {390, 844}, "laptop": {1366, 768}, "desktop": {1440, 900}, "wall": {2560, 1440}}
	clusters := map[string]func() answers{"busy": func() answers { return busy(6, 4) }, "trouble": troubled, "wordy": wordy, "leaderless": leaderless, "empty": empty, "older": older, "hostile": hostile, "large": func() answers { return busy(1000, 12) }}
	// Pictures are named as in "busy/disks/phone/dark". The default is all those of the troubled cluster.
	only := strings.Fields(os.Getenv("VARVE_PICTURES_OF"))
	if len(only) == 0 {
		for _, view := range views {
			only = append(only, "trouble/"+view+"/laptop/light", "trouble/"+view+"/phone/dark")
		}
	}
	for _, what := range only {
		t.Run(what, func(t *testing.T) {
			part := strings.Split(what, "/")
			view, _ := url.PathUnescape(part[1])
			p := open(t, clusters[part[0]](), view)
			if _, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: part[3]}}}); err != nil {
				t.Fatal(err)
			}
			p.do(chromedp.EmulateViewport(sizes[part[2]][0], sizes[part[2]][1]))
			p.until("!document.body.innerText.includes('Asking the master')")
			p.until("[...document.querySelectorAll('varve-chart')].every((c) => c.querySelector('svg'))")
			picture, err := chromedp.Run(p.ctx, chromedp.FullScreenshot(100))
			if err != nil {
				t.Fatal(err)
			}
			name := strings.NewReplacer("/", "-", "?", "-", "=", "-", "&", "-").Replace(what) + ".png"
			if err := os.WriteFile(filepath.Join(dir, name), picture, 0o644); err != nil {
				t.Fatal(err)
			}
		})
	}
}
