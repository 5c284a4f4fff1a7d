package mount

import (
	"fmt"
	"os"
	"testing"
)

func TestPathForWorker(t *testing.T) {
	own := fmt.Sprintf("/proc/%d/fd/", os.Getpid())
	for name, want := range map[string]string{
		"/dev/stdout": own + "1", "/dev/fd/3": own + "3", "/proc/self/fd/7/key": own + "7/key", "/dev/null": "/dev/null",
	} {
		if got, err := pathForWorker(name); got != want || err != nil {
			t.Errorf("%s is %s (%v), want %s", name, got, err, want)
		}
	}
}
