package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// tester runs the tests of the mutated program.
type tester struct {
	dir, overlay string
	built        once // by package
	controls     once // by tests
}

func newTester(dir string, files map[string]string) (*tester, error) {
	t, replace := &tester{dir: dir, overlay: filepath.Join(dir, "overlay")}, map[string]string{}
	for file, text := range files {
		replace[file] = filepath.Join(dir, strconv.Itoa(len(replace))+filepath.Base(file))
		if err := os.WriteFile(replace[file], []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	overlay, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return nil, err
	}
	return t, os.WriteFile(t.overlay, overlay, 0o600)
}

// try runs the tests of a mutation in turn, and returns the first failure.
func (t *tester) try(ctx context.Context, m *aimed) (by string, err error) {
	for _, tests := range m.tests {
		failed, err := t.run(ctx, m.name, tests)
		if err != nil {
			return "", err
		}
		if failed == nil {
			continue
		}
		if failed.test != "" && !strings.Contains(tests[len(tests)-1], "$/") { // else it names a subtest already
			tests = slices.Concat(tests, []string{"-run", "^" + failed.test + "$"})
		}
		return failed.text, t.control(ctx, tests)
	}
	return "", errors.New("its tests pass")
}

// control runs tests with no mutation switched on: one that fails anyway has caught nothing.
func (t *tester) control(ctx context.Context, tests []string) error {
	key := fmt.Sprint(tests[0], slices.Contains(tests, "-short"), tests[len(tests)-1])
	return t.controls.do(key, func() error {
		failed, err := t.run(ctx, "", tests)
		if failed != nil {
			return fmt.Errorf("%s fails without it, too: %s\n%s", strings.Join(tests, " "), failed.text, failed.output)
		}
		return err
	})
}

// failure is how a run of tests has failed.
type failure struct {
	test   string // empty if the process died without naming one
	text   string
	output []byte
}

var (
	failedTest = regexp.MustCompile(`(?m)^--- FAIL: (\S+)`)
	crash      = regexp.MustCompile(`(?m)^\s*(panic|fatal error|SIG\w+): .*`)
	failedSeed = regexp.MustCompile(`VARVE_SEED=\d+`)
)

// run runs tests, given as a package and flags of go test, with a mutation switched on. It returns nil if they pass.
func (t *tester) run(ctx context.Context, mutant string, tests []string) (*failure, error) {
	binary := filepath.Join(t.dir, strings.ReplaceAll(tests[0], "/", "_")+".test")
	if err := t.built.do(binary, func() error { return t.build(ctx, tests[0], binary) }); err != nil {
		return nil, err
	}
	c := exec.CommandContext(ctx, binary, "-test.failfast", "-test.timeout=5m")
	for _, arg := range tests[1:] {
		if flag, ok := strings.CutPrefix(arg, "-"); ok && flag[0] != '-' { // two dashes: a flag of the tests themselves
			arg = "-test." + flag
		}
		c.Args = append(c.Args, arg)
	}
	c.Dir, c.WaitDelay = tests[0], time.Second
	c.Env = append(os.Environ(), selector+"="+mutant, "TMPDIR="+t.dir, "RAPID_NOFAILFILE=true")
	c.Env = append(c.Env, "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+t.overlay) // for a program that a test builds
	out, err := c.CombinedOutput()
	if err == nil || ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if hit := failedTest.FindSubmatch(out); hit != nil {
		return &failure{string(hit[1]), strings.TrimSpace(fmt.Sprintf("%s %s", hit[1], failedSeed.Find(out))), out}, nil
	}
	if hit := crash.Find(out); hit != nil {
		return &failure{text: string(bytes.TrimSpace(hit)), output: out}, nil
	}
	return nil, fmt.Errorf("the tests do not run: %w\n%s", err, bytes.TrimSpace(out))
}

func (t *tester) build(ctx context.Context, pkg, binary string) error {
	c := exec.CommandContext(ctx, "go", "test", "-c", "-o", binary, "-overlay", t.overlay, "-vet=off",
		"-trimpath", "-tags", "giouring", "-ldflags=-checklinkname=0 -s -w", pkg)
	c.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%s does not compile: %w\n%s", pkg, err, out)
	}
	return nil
}

// once does each of several things once, and remembers the outcome.
type once struct {
	mu   sync.Mutex
	done map[string]func() error
}

func (o *once) do(key string, f func() error) error {
	o.mu.Lock()
	if o.done == nil {
		o.done = map[string]func() error{}
	}
	if o.done[key] == nil {
		o.done[key] = sync.OnceValue(f)
	}
	f = o.done[key]
	o.mu.Unlock()
	return f()
}
