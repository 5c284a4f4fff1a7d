package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	sampleCount = 240 // samples in one run
	heapEvery   = 20  // samples between heap profiles; a failed run keeps the last profile of each quarter
	// levelAfter is the shortest run in which growth counts as a failure. Caches and the trash need its first half to
	// fill.
	levelAfter = 40 * time.Minute
)

// quantities are what is measured of a process. Each may grow by 5% plus its slack without counting as a leak.
var quantities = [...]struct {
	name  string
	slack float64
}{{"MiB", 4}, {"descriptors", 4}, {"goroutines", 8}}

// size is one sample of a process's memory, descriptors and goroutines.
type size struct {
	at  time.Time
	pid int
	of  [len(quantities)]float64 // indexed like quantities; 0: not known
	// heapGoal is the heap at which the next collection is due, in MiB; 0: not known. It follows the live heap, so it
	// tells a leak on the heap from garbage. It is not judged.
	heapGoal float64
}

// history has the samples of each process by its name, in the quarters of a run.
type history map[string]*[4][]size

// sample adds the sizes of all watched processes to h at intervals, until ctx ends.
func (s *site) sample(ctx context.Context, every time.Duration, h history) {
	end, _ := ctx.Deadline()
	for n, began := 1, time.Now(); ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(every, 2*time.Second)):
		}
		s.mu.Lock()
		all := maps.Clone(s.watched)
		s.mu.Unlock()
		quarter := min(3, 4*time.Since(began)/end.Sub(began))
		for name, w := range all {
			if w.collects {
				w.get("/debug/pprof/heap?gc=1")
			}
			if n%heapEvery == 0 {
				// The heap profile only helps to find a leak, so an error does not matter.
				_ = os.WriteFile(filepath.Join(s.Dir, fmt.Sprintf("%s-heap-%d.log", name, quarter+1)), w.heap(), 0o644)
			}
			for name, now := range w.sizes(name) {
				if h[name] == nil {
					h[name] = new([4][]size)
				}
				h[name][quarter] = append(h[name][quarter], now)
			}
		}
	}
}

// sizes measures a daemon and its children.
func (w watched) sizes(name string) map[string]size {
	all, serves := map[string]size{name: sizeOf(w.Pid())}, name
	for _, pid := range w.Children() {
		line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // the process may have ended
		if args := strings.Split(string(line), "\x00"); len(args) > 1 {
			child := name + "/" + args[1]
			if all[child] = sizeOf(pid); args[1] == "master" || args[1] == "mount" {
				serves = child
			}
		}
	}
	now, metrics := all[serves], string(w.get("/metrics"))
	now.of[2], now.heapGoal = metric(metrics, "go_goroutines"), metric(metrics, "go_memstats_next_gc_bytes")/(1<<20)
	all[serves] = now
	return all
}

var ownMemory = regexp.MustCompile(`Rss(?:Anon|Shmem):\s*(\d+) kB`)

func sizeOf(pid int) size {
	now := size{at: time.Now(), pid: pid}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // the process may have ended
	for _, m := range ownMemory.FindAllSubmatch(status, -1) {
		kib, _ := strconv.ParseFloat(string(m[1]), 64)
		now.of[0] += kib / 1024
	}
	open, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	now.of[1] = float64(len(open))
	return now
}

// get fetches an HTTP page from the daemon. After a timeout it returns the part of the body that has arrived.
func (w watched) get(path string) []byte {
	var conn net.Conn
	if w.http == "" || w.host.Do(func() (err error) { conn, err = net.DialTimeout("tcp", w.http, moment); return err }) != nil {
		return nil
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(moment))
	fmt.Fprintf(conn, "GET %s HTTP/1.0\r\nHost: %s\r\n\r\n", path, w.http)
	reply, _ := io.ReadAll(conn)
	_, body, _ := bytes.Cut(reply, []byte("\r\n\r\n"))
	return body
}

// heap is a profile for 'go tool pprof', as text that ends with the runtime's counters.
func (w watched) heap() []byte { return w.get("/debug/pprof/heap?debug=1") }

// metric returns a value from a page of metrics, or 0 if the page lacks it.
func metric(page, name string) (n float64) {
	for line := range strings.Lines(page) {
		if text, ok := strings.CutPrefix(line, name+" "); ok {
			n, _ = strconv.ParseFloat(strings.TrimSpace(text), 64)
		}
	}
	return n
}

// quantile returns the q-quantile of one quantity over the samples, or 0 if no sample has that quantity.
func quantile(samples []size, quantity int, q float64) float64 {
	var values []float64
	for _, s := range samples {
		if v := s.of[quantity]; v > 0 {
			values = append(values, v)
		}
	}
	if slices.Sort(values); len(values) == 0 {
		return 0
	}
	return values[int(q*float64(len(values)-1))]
}

// dump returns all samples as tab-separated values, with a line of headings.
func (h history) dump() []byte {
	w := new(bytes.Buffer)
	fmt.Fprint(w, "process\tquarter\ttime\tpid")
	for _, q := range quantities {
		fmt.Fprint(w, "\t", q.name)
	}
	fmt.Fprintln(w, "\theap goal in MiB")
	for _, name := range slices.Sorted(maps.Keys(h)) {
		for quarter, samples := range h[name] {
			for _, s := range samples {
				fmt.Fprintf(w, "%s\t%d\t%s\t%d", name, quarter+1, s.at.Format(time.TimeOnly), s.pid)
				for _, v := range s.of {
					fmt.Fprintf(w, "\t%.0f", v)
				}
				fmt.Fprintf(w, "\t%.0f\n", s.heapGoal)
			}
		}
	}
	return w.Bytes()
}

// judge prints each process's lower quartile for each quarter of the run; work in progress hardly moves that
// value. If strict, it fails where the fourth quarter exceeds both the second and the third, since a dip while the
// runtime returns memory is no leak. A restarted process grows from nothing, so it need only stay below its earlier
// maximum.
func (h history) judge(log io.Writer, strict bool) error {
	var grown []string
	for _, name := range slices.Sorted(maps.Keys(h)) {
		quarters := h[name]
		half := slices.Concat(quarters[2], quarters[3])
		restarted := len(half) == 0 ||
			slices.ContainsFunc(slices.Concat(quarters[1], half), func(s size) bool { return s.pid != half[0].pid })
		fmt.Fprintf(log, "%-16s", name)
		for i, q := range quantities {
			before, after := quantile(quarters[2], i, 0.25), quantile(quarters[3], i, 0.25)
			if after > 0 {
				fmt.Fprintf(log, "  %4.0f %4.0f %4.0f %4.0f %s",
					quantile(quarters[0], i, 0.25), quantile(quarters[1], i, 0.25), before, after, q.name)
			}
			if before = max(before, quantile(quarters[1], i, 0.25)); restarted {
				before = quantile(slices.Concat(quarters[:3]...), i, 1)
			}
			if before > 0 && after > before*1.05+q.slack {
				grown = append(grown, fmt.Sprintf("%s from %.0f to %.0f %s", name, before, after, q.name))
			}
		}
		fmt.Fprintln(log)
	}
	if strict && len(grown) > 0 {
		return fmt.Errorf("processes have grown in the second half: %s", strings.Join(grown, "; "))
	}
	return nil
}
