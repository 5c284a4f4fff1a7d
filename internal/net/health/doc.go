// Package health finds chunkservers that are sick but not dead, from where a mount or another chunkserver stands: a
// path that is closed or drops large packets, a server or a disk that is far slower than its peers. It measures with
// wire.Probe on connections of its own, says what is to be avoided meanwhile, reports to the master (wire.Faults), and
// probes on until the fault has ended.
//
//   - Monitor owns what is known. Packages client and chunkd tell it of failures (Doubt) and ask it before they send
//     (Blocked, SmallPackets, Chains); the master uses CheckPath only.
//   - Watchdog belongs to a mount. It is told which requests are waiting, examines their chunkservers, and ends the
//     wait for one that is sick.
//   - exam and pace decide what is slow and when to look. They have no clock and no network.
//
// Slow is relative: a part is compared with its peers by the same probe at the same moment, and what its load
// explains does not count.
//
// Locks: Monitor.mu and Watchdog.mu are leaves; no callback runs under them. Reporter.mu is held over a call.
package health
