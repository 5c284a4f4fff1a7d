// Package lan builds a small network on one machine: hosts on one bridge, each with its own network, mount, PID and UTS
// namespaces, so that a test can run several machines' daemons with the addresses, paths and files that they have when
// installed, and cut, slow or switch off any of them.
//
// A host has its own /etc, /root, /run, /mnt and /var/lib: overlays of the machine's, without their directories
// "varve". They are kept in the directory given to LAN.Host, so they outlive a PowerOff. Everything else is the
// machine's. Nothing changes outside: the bridge lies in a namespace too, and all namespaces end with the process that
// made them, even if it is killed.
//
// The package needs root, ip (iproute2), unshare (util-linux) and, to cut the network, nft. A LAN belongs to one
// goroutine; any goroutine may call a Host's Start and Run.
package lan
