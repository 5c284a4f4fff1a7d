package systemd

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// TestMain also lets the hosts run the test binary as a tool that writes and checks files.
func TestMain(m *testing.M) {
	tool := map[string]func(dir, records string) error{"write-files": writeFiles, "check-files": checkFiles}
	if len(os.Args) != 4 || tool[os.Args[1]] == nil {
		os.Exit(m.Run())
	}
	if err := tool[os.Args[1]](os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// promise is the guarantee that a writer has got for a file, named by the call that has returned.
type promise string

const (
	closed   promise = "closed"   // close has returned
	synced   promise = "synced"   // fsync has returned
	appended promise = "appended" // fsync has returned, and the file is still open and grows
	failed   promise = "failed"   // a call has failed; the record's name is the error
)

// record says that a file begins with size bytes of contents(name), and unless it is appended to, has no more.
type record struct {
	promise promise
	size    int64
	name    string
}

func (r record) String() string { return fmt.Sprintf("%s %d %q\n", r.promise, r.size, r.name) }

func readRecords(path string) (list []record, err error) {
	text, err := os.ReadFile(path)
	for line := range strings.Lines(string(text[:bytes.LastIndexByte(text, '\n')+1])) {
		var r record
		if _, err := fmt.Sscanf(line, "%s %d %q", &r.promise, &r.size, &r.name); err != nil {
			return nil, fmt.Errorf("%s: %q: %w", path, line, err)
		}
		list = append(list, r)
	}
	return list, err
}

func contents(name string) io.Reader { return rand.NewChaCha8(sha256.Sum256([]byte(name))) }

// writeFiles runs a writer for each promise in a new directory below dir, until SIGTERM. It appends a record of each
// promise to the file named records.
func writeFiles(dir, records string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	out, err := os.OpenFile(records, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	note := func(r record, err error) {
		if err != nil {
			r = record{promise: failed, name: err.Error()}
		}
		if _, err := out.WriteString(r.String()); err != nil {
			panic(err)
		}
	}
	run := fmt.Sprint(time.Now().UnixNano())
	err = os.Mkdir(filepath.Join(dir, run), 0o755)
	var log *os.File
	if err == nil {
		log, err = os.Create(filepath.Join(dir, run, "log"))
	}
	if err != nil {
		note(record{}, err)
		return err
	}
	var writers sync.WaitGroup
	repeat := func(step func(n int)) {
		writers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				step(n)
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	file := func(p promise, n int) {
		r := record{p, 1 + int64(n+1)*7919%20000, fmt.Sprintf("%s/%s-%d", run, p, n)}
		if n%100 == 50 {
			r.size += 3 << 20
		}
		note(r, writeFile(dir, r))
	}
	repeat(func(n int) { file(closed, n) })
	repeat(func(n int) { file(synced, n) })
	lines, size := contents(run+"/log"), int64(0)
	repeat(func(int) {
		n, err := io.CopyN(log, lines, 1000)
		size += n
		note(record{appended, size, run + "/log"}, errors.Join(err, log.Sync()))
	})
	writers.Wait()
	file(closed, -1) // a service that stops saves its state
	return log.Close()
}

func writeFile(dir string, r record) error {
	f, err := os.Create(filepath.Join(dir, r.name))
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, contents(r.name), r.size)
	if err == nil && r.promise == synced {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// checkFiles compares the files below dir with their last records.
func checkFiles(dir, records string) error {
	list, err := readRecords(records)
	last, wrong := map[string]record{}, []error{err}
	for _, r := range list {
		last[r.name] = r
	}
	for _, r := range last {
		got, err := os.ReadFile(filepath.Join(dir, r.name))
		want, _ := io.ReadAll(io.LimitReader(contents(r.name), r.size)) // the generator never fails
		if err == nil && (!bytes.HasPrefix(got, want) || r.promise != appended && len(got) > len(want)) {
			err = fmt.Errorf("it has %d bytes, which differ", len(got))
		}
		if err != nil && len(wrong) <= 20 {
			wrong = append(wrong, fmt.Errorf("%s, %s with %d bytes: %w", r.name, r.promise, r.size, err))
		}
	}
	return errors.Join(wrong...)
}
