// Package vm has the tests that need a machine of their own: they start NFS servers, encrypt disks and change settings
// of the kernel. "make test-vm" runs them in qemu (run.sh); elsewhere they skip.
package vm
