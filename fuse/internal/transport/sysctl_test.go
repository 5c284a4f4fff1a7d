package transport

import (
	"log/slog"
	"strings"
	"testing"
	"testing/fstest"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

func TestSysctls(t *testing.T) {
	for _, c := range []struct {
		name, value string
		timeout     uint16
		warns       bool
	}{
		{"default_request_timeout", "0", 0, false},
		{"default_request_timeout", "60", 65535, true},
		{"max_request_timeout", "600", 600, true},
		{"max_pages_limit", "256", 0, false},
		{"max_pages_limit", "32", 0, true},
	} {
		var log strings.Builder
		out := gofuse.InitOut{MaxPages: 256}
		fitSysctls(fstest.MapFS{c.name: {Data: []byte(c.value + "\n")}}, &out, slog.New(slog.NewTextHandler(&log, nil)))
		asks := out.Flags64()&gofuse.CAP_REQUEST_TIMEOUT != 0
		if out.RequestTimeout != c.timeout || asks != (c.timeout != 0) || strings.Contains(log.String(), c.name) != c.warns {
			t.Errorf("%s=%s: timeout %d, asked for %v, log %q", c.name, c.value, out.RequestTimeout, asks, log.String())
		}
	}
}
