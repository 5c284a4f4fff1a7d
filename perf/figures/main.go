// Command figures renews the marked sections of BENCHMARKS.md, and derives the README's tables and the chart from them.
// "make figures" builds the suites and runs it in the root of the repository.
//
//	figures ssd programs hdd            measure these parts; the pages are rewritten after each
//	figures --args '--rounds 5' ssd     add options to the suite's command
//	figures                             measure nothing, and derive the README's tables and the chart again
//
// BENCHMARKS.md is the only store of figures. Only this file runs programs and touches files.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
)

const (
	benchmarksFile = "BENCHMARKS.md"
	readmeFile     = "README.md"
	chartFile      = "docs/figures.svg"
)

func main() {
	args := flag.String("args", "", "further options for the suites")
	flag.Parse()
	if err := run(flag.Args(), *args); err != nil {
		fmt.Fprintln(os.Stderr, "figures:", err)
		os.Exit(1)
	}
}

// run goes on after a part has failed, whose section then stays as it is.
func run(names []string, args string) (failed error) {
	var chosen []part
	for _, name := range names {
		i := slices.IndexFunc(parts, func(p part) bool { return p.name == name })
		if i < 0 {
			return fmt.Errorf("there is no part %q; there are ssd, programs, mounts, hdd, peers, stages and failover", name)
		}
		chosen = append(chosen, parts[i])
	}
	if len(chosen) == 0 {
		return writeDerived()
	}
	if os.Geteuid() != 0 {
		return errors.New("the suites need root")
	}
	for _, p := range chosen {
		began := time.Now()
		if err := renew(p.with(args)); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", p.name, err))
			continue
		}
		fmt.Printf("figures: %s is renewed after %v\n", p.name, time.Since(began).Round(time.Second))
	}
	return failed
}

func renew(p part) error {
	stamp, err := stampOf(p)
	if err != nil {
		return err
	}
	var outputs []string
	for _, command := range p.commands {
		fmt.Println(command)
		suite := exec.Command("sh", "-c", command)
		suite.Stderr = os.Stderr
		out, err := suite.Output()
		if err != nil {
			return fmt.Errorf("%s: %w", command, err)
		}
		outputs = append(outputs, string(out))
	}
	// The suites report more than the tables show, such as the traces of failovers.
	if err := os.WriteFile("bin/figures-"+p.name+".out", []byte(strings.Join(outputs, "")), 0o644); err != nil {
		return err
	}
	text, err := p.section(stamp, outputs)
	if err != nil {
		return err
	}
	fmt.Print(text)
	if err := writeSection(benchmarksFile, p.name, text); err != nil {
		return err
	}
	return writeDerived()
}

// stampOf has a line with versions and date, which the README repeats, and a line with the machine.
func stampOf(p part) (_ string, failed error) {
	find := func(pattern string, command ...string) string {
		out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
		failed = errors.Join(failed, err)
		if m := regexp.MustCompile(pattern).FindSubmatch(out); m != nil {
			return string(m[1])
		}
		return "unknown"
	}
	versions := "Varve `" + find(`version (\S+)`, "bin/varve", "--version") + "`"
	if p.compares {
		versions += " and MooseFS " + find(`(\d+\.\d+\.\d+)`, "mfsmaster", "-v")
	}
	stamp := fmt.Sprintf("%s, on %s.\nThe machine has %d cores (%s) and %s GiB of memory, and runs Linux %s.\n",
		versions, time.Now().Format(time.DateOnly), runtime.NumCPU(), find(`Model name: +(.*)`, "lscpu"),
		find(`: +(\d+)`, "free", "-g"), find(`(\d+\.\d+)`, "uname", "-r"))
	return stamp, failed
}

func writeDerived() error {
	benchmarks, err := os.ReadFile(benchmarksFile)
	if err != nil {
		return err
	}
	s, err := summarize(string(benchmarks), parts)
	if err != nil {
		return fmt.Errorf("%s: %w", benchmarksFile, err)
	}
	return errors.Join(writeSection(readmeFile, "ratios", s.ratios()), writeSection(readmeFile, "peers", s.peers),
		writeSection(readmeFile, "failover", s.failover), os.WriteFile(chartFile, []byte(chart(s.groups)), 0o644))
}

func writeSection(file, name, text string) error {
	page, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	before, _, after, err := cutSection(string(page), name)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return os.WriteFile(file, []byte(before+text+after), 0o644)
}
