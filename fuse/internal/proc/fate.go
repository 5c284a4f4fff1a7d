package proc

import (
	"bytes"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// Fate is what will become of a thread that waits for us.
type Fate uint8

const (
	GoesOn  Fate = iota // as far as is known
	Exiting             // it ends, and is closing its files
	Killed              // a fatal signal is pending: it never gets back to its program
	Dying               // it is Exiting by a signal to its process, and may wait for asynchronous I/O
	Unseen              // /proc does not show it
)

// Masks of signals.
const (
	sigKill = 1 << (unix.SIGKILL - 1)
	// harmless are those whose default action does not end a process.
	harmless = (1<<unix.SIGCHLD | 1<<unix.SIGCONT | 1<<unix.SIGURG | 1<<unix.SIGWINCH |
		1<<unix.SIGSTOP | 1<<unix.SIGTSTP | 1<<unix.SIGTTIN | 1<<unix.SIGTTOU) >> 1
)

// fateOf judges what /proc/TID/status says. Linux turns most fatal signals into a pending SIGKILL of each thread, but
// not one that dumps core, nor one that finds another signal pending. Those stay pending as they are.
//
// A thread that ends has given up its memory before it closes its files (do_exit in kernel/exit.c). A thread of the
// kernel has none either: what it closes, like the file of a loop device, is not waited for any longer.
func fateOf(status []byte) Fate {
	if !bytes.Contains(status, []byte("\nSigPnd:\t")) {
		return GoesOn
	}
	field := func(name string) uint64 {
		_, text, _ := bytes.Cut(status, []byte("\n"+name+":\t"))
		text, _, _ = bytes.Cut(text, []byte("\n"))
		n, _ := strconv.ParseUint(string(text), 16, 64)
		return n
	}
	own := field("SigPnd")
	fatal := (own | field("ShdPnd")) &^ (harmless | field("SigBlk") | field("SigIgn") | field("SigCgt"))
	if field("TracerPid") != 0 || field("CoreDumping") != 0 { // a debugger may drop them, and they end no dump
		fatal &= sigKill
	}
	switch exits := !bytes.Contains(status, []byte("\nVmSize:")); {
	case own&sigKill != 0, fatal != 0 && !exits:
		return Killed
	case fatal != 0:
		return Dying
	case exits:
		return Exiting
	}
	return GoesOn
}

// FateOfThread asks the kernel. Unlike /proc/TID/stat, this can be read
// while the thread closes files in execve(2), waiting for us.
func FateOfThread(thread uint32) Fate {
	status, err := os.ReadFile("/proc/" + strconv.FormatUint(uint64(thread), 10) + "/status")
	if err != nil {
		return Unseen
	}
	return fateOf(status)
}
