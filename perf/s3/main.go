// Command s3 measures one S3 gateway on a mount of Varve and on a mount of MooseFS, in turn, and prints a table. "make
// bench-s3" runs it.
//
// It needs root. A child process serves each system, in namespaces of its own that have no network but loopback.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
)

var (
	binary  = flag.String("varve", "bin/varve", "the varve binary")
	gateway = flag.String("gateway", "bin/versitygw", "the versitygw binary")
	scratch = flag.String("dir", "/var/tmp", "where the clusters keep their files meanwhile")
	rounds  = flag.Int("rounds", 3, "how often each row is measured; the median counts")
	clients = flag.Int("clients", 8, "requests at a time")
	large   = flag.Int("large", 1024, "MiB of the large object")
	part    = flag.Int("part", 8, "MiB of each of its parts")
	only    = flag.String("only", "", "only the objects whose name in the table has this text")
	serves  = flag.String("serve", "", "for the children: the system")
)

func main() {
	flag.Parse()
	run := compare
	if *serves != "" {
		run = serve
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "s3:", err)
		os.Exit(1)
	}
}

// child reads the number of a row, and answers with the seconds that it has taken.
type child struct {
	*exec.Cmd
	orders  io.Writer
	answers io.Reader
	seconds map[int][]float64
}

// startChild returns when the gateway serves.
func startChild(system, dir string) (*child, error) {
	args := slices.Concat(os.Args[1:], []string{"--serve", system, "--dir", filepath.Join(dir, system)})
	c := &child{Cmd: exec.Command("/proc/self/exe", args...), seconds: map[int][]float64{}}
	c.Stderr, c.Env = os.Stderr, []string{"PATH=" + os.Getenv("PATH"), "AWS_EC2_METADATA_DISABLED=true"}
	c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET}
	var in, out error
	c.orders, in = c.StdinPipe()
	c.answers, out = c.StdoutPipe()
	err := errors.Join(in, out, c.Start())
	if err == nil {
		_, err = fmt.Fscanln(c.answers)
	}
	return c, err
}

func (c *child) measure(row int) error {
	var seconds float64
	fmt.Fprintln(c.orders, row)
	_, err := fmt.Fscanln(c.answers, &seconds)
	c.seconds[row] = append(c.seconds[row], seconds)
	return err
}

func (c *child) median(row int) float64 {
	all := slices.Sorted(slices.Values(c.seconds[row]))
	return (all[(len(all)-1)/2] + all[len(all)/2]) / 2
}

func compare() (err error) {
	dir, err := os.MkdirTemp(*scratch, "varve-s3-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	var children []*child
	for _, system := range []string{"Varve", "MooseFS"} {
		c, err := startChild(system, dir)
		if err != nil {
			return fmt.Errorf("%s does not start: %w", system, err)
		}
		defer func() { _, _ = c.Process.Kill(), c.Wait() }() // its namespaces end with it
		children = append(children, c)
	}
	varve, moosefs := children[0], children[1]
	for round := range *rounds {
		for i, r := range rows() {
			if err := errors.Join(varve.measure(i), moosefs.measure(i)); err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
			fmt.Fprintf(os.Stderr, "%s: %.2f s, MooseFS %.2f s\n", r.name, varve.seconds[i][round], moosefs.seconds[i][round])
		}
	}
	fmt.Println("| requests | unit | Varve | MooseFS | ratio |\n|---|---|---|---|---|")
	for i, r := range rows() {
		amount, unit := r.amount()
		v, m := amount/varve.median(i), amount/moosefs.median(i)
		fmt.Printf("| %s | %s | %.0f | %.0f | %.1f |\n", r.name, unit, v, m, v/m)
	}
	return nil
}
