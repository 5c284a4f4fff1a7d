package transport

import (
	"io/fs"
	"log/slog"
	"math"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/abi"
)

// sysctlDir has the limits that newer kernels put on every new FUSE mount.
const sysctlDir = "/proc/sys/fs/fuse"

// fitSysctls adapts the answer to INIT to those limits, and warns of what remains.
//
// Under a request timeout one long wait aborts the mount. A server cannot decline it, only ask for another one. Where
// the host has none, asking would turn it on.
func fitSysctls(sysctls fs.FS, out *gofuse.InitOut, log *slog.Logger) {
	if most := sysctl(sysctls, "max_request_timeout"); most != 0 || sysctl(sysctls, "default_request_timeout") != 0 {
		out.Flags |= gofuse.CAP_INIT_EXT
		out.Flags2 |= gofuse.CAP_REQUEST_TIMEOUT >> 32
		if out.RequestTimeout = most; most == 0 {
			out.RequestTimeout = math.MaxUint16
		}
		log.Warn("Linux aborts this mount when a program waits too long for a lock or a server; set the sysctls "+
			"fs.fuse.default_request_timeout and fs.fuse.max_request_timeout to 0 and mount again",
			"after", time.Duration(out.RequestTimeout)*time.Second)
	}
	if pages := sysctl(sysctls, "max_pages_limit"); pages != 0 && pages < out.MaxPages {
		log.Warn("Linux cuts reads and writes into small requests; raise the sysctl fs.fuse.max_pages_limit and mount again",
			"is", pages, "want", out.MaxPages)
	}
}

// RequestPages is after how many pages the kernel ends a request. Each buffer of a direct write takes one at least.
var RequestPages = sync.OnceValue(func() int64 {
	pages := abi.MaxRequest / int64(os.Getpagesize())
	if limit := sysctl(os.DirFS(sysctlDir), "max_pages_limit"); limit != 0 {
		return min(pages, int64(limit))
	}
	return pages
})

// sysctl reads one of them; 0: the kernel lacks it.
func sysctl(sysctls fs.FS, name string) uint16 {
	text, _ := fs.ReadFile(sysctls, name)
	n, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 16)
	return uint16(n)
}
