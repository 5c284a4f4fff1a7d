package perf

import (
	"fmt"
	"os"
	"time"
)

// onMachine measures a row, and what it costs the whole machine. What a file system leaves for later is missed.
func onMachine(measure func() (Row, error)) (Row, error) {
	before, err := machineTime()
	if err != nil {
		return Row{}, err
	}
	row, err := measure()
	if err != nil {
		return row, err
	}
	after, err := machineTime()
	row.Machine = row.cost(after - before)
	return row, err
}

// machineTime is the time that all processors together have been busy.
func machineTime() (time.Duration, error) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, err
	}
	return busyTime(string(stat))
}

func busyTime(stat string) (time.Duration, error) {
	const tick = 10 * time.Millisecond // USER_HZ
	var user, nice, system, idle, iowait, irq, softirq time.Duration
	_, err := fmt.Sscanf(stat, "cpu %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &iowait, &irq, &softirq)
	if err != nil {
		return 0, fmt.Errorf("/proc/stat: %w", err)
	}
	return (user + nice + system + irq + softirq) * tick, nil
}

// rate is a row of so many operations, or MB, in some time.
func rate(name, unit string, work float64, took time.Duration) Row {
	return Row{Name: name, Unit: unit, Value: work / took.Seconds(), work: work}
}

// scale counts each operation of a row as so many of another unit.
func (r *Row) scale(by float64, unit string) { r.Value, r.work, r.Unit = r.Value*by, r.work*by, unit }

// cost shares processor time out over the work of a row, in costUnit.
func (r *Row) cost(d time.Duration) float64 {
	switch {
	case r.work == 0:
		return 0
	case r.Unit == "MB/s":
		return d.Seconds() * 1e3 / r.work
	}
	return d.Seconds() * 1e6 / r.work
}

func (r *Row) costUnit() string {
	if r.Unit == "MB/s" {
		return "s/GB"
	}
	return "us/op"
}

// costCell prints a cost with its unit; nothing if it was too small to be measured.
func (r *Row) costCell(cost float64) string {
	if cost == 0 {
		return ""
	}
	return Figure(cost) + " " + r.costUnit()
}
