// Mutate shows that the tests of 'make test' would notice if something broke that data, failover or rights rest on.
// It breaks one thing at a time, in an overlay of the source, and runs the tests that should notice: they must fail.
//
//	go run ./test/stress/mutate [-only REGEXP] [-list]
//
// If a simulation misses a mutation, VARVE_SIM_TO=2000 looks for a seed whose trace shows the scenario to write.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

func main() {
	only := flag.String("only", "", "try the mutations whose names match this regular expression")
	list := flag.Bool("list", false, "print the mutations and check that each can be applied")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *only, *list)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, only string, list bool) error {
	if _, err := os.Stat("go.mod"); err != nil {
		return fmt.Errorf("run it at the root of the module: %w", err)
	}
	pattern, err := regexp.Compile(only)
	if err != nil {
		return err
	}
	chosen := slices.DeleteFunc(all(), func(m aimed) bool { return !pattern.MatchString(m.name) })
	if len(chosen) == 0 {
		return fmt.Errorf("no mutation matches %q; -list prints them", only)
	}
	files, err := mutate(chosen)
	if err != nil {
		return err
	}
	if list {
		for _, m := range chosen {
			fmt.Printf("%-28s %s: %s\n", m.name, m.file, m.why)
		}
		return nil
	}
	return tryAll(ctx, chosen, files)
}

func tryAll(ctx context.Context, list []aimed, files map[string]string) error {
	dir, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := os.Chmod(dir, 0o755); err != nil { // tests reach their mounts below it as other users
		return err
	}
	t, err := newTester(dir, files)
	if err != nil {
		return err
	}
	var (
		group  sync.WaitGroup
		missed atomic.Int32
		slots  = make(chan struct{}, runtime.GOMAXPROCS(0)+1)
	)
	for _, m := range list {
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			began := time.Now()
			if by, err := t.try(ctx, &m); err == nil {
				fmt.Printf("%-28s caught by %s (%v)\n", m.name, by, time.Since(began).Round(100*time.Millisecond))
			} else if ctx.Err() == nil {
				missed.Add(1)
				fmt.Printf("%-28s NOT CAUGHT: %v\n", m.name, err)
			}
		})
	}
	if group.Wait(); missed.Load() > 0 {
		return fmt.Errorf("%d mutations were not caught", missed.Load())
	}
	return ctx.Err()
}
