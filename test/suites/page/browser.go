package page

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"time"

	"github.com/chromedp/chromedp"
)

// unneeded are the Chromium features to disable, which cost much processor time for each window or navigation.
const unneeded = "InitialWebUI,WebUIReloadButton,WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup," +
	"PreloadTopChromeWebUI,SpareRendererForSitePerProcess,Translate,OptimizationHints,MediaRouter,RenderDocument"

// Browser gives the context of a browser that has its profile in dir, and starts with its first use.
func Browser(ctx context.Context, dir string) (context.Context, context.CancelFunc, error) {
	options := []chromedp.ExecAllocatorOption{
		chromedp.Headless, chromedp.DisableGPU, chromedp.NoFirstRun, chromedp.UserDataDir(dir),
		chromedp.StartTimeout(2 * time.Minute), chromedp.Flag("disable-features", unneeded),
		chromedp.Flag("animation-duration-scale", "0"),
	}
	for _, flag := range []string{
		"disable-quic", "disable-background-networking", "disable-component-update", "disable-sync", "hide-scrollbars",
		"disable-extensions", "disable-component-extensions-with-background-pages", "disable-default-apps",
		"force-prefers-reduced-motion", "kiosk", "disable-back-forward-cache", "process-per-site",
	} {
		options = append(options, chromedp.Flag(flag, true))
	}
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium does not start as root otherwise
	}
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome", "chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			allocator, stop := chromedp.NewExecAllocator(ctx, append(options, chromedp.ExecPath(path))...)
			browser, end := chromedp.NewContext(allocator)
			return browser, func() { end(); stop() }, nil
		}
	}
	return nil, nil, errors.New("chromium is not installed; 'make needs', as root, installs it")
}
