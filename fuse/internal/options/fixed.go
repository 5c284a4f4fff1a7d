package options

import "cmp"

// ShownChange names an option that differs in next and that no remount changes, among those of /proc/mounts; or is "".
func (o *Options) ShownChange(next *Options) string {
	return cmp.Or(
		changed("fsname", o.FSName, next.FSName),
		changed("sync", o.Sync, next.Sync),
		changed("dirsync", o.DirSync, next.DirSync),
		changed("allow_other", o.AllowOther, next.AllowOther),
		changed("the choice of relatime, noatime or strictatime", o.Atime, next.Atime),
		changed("nodiratime", o.NoDirAtime, next.NoDirAtime),
	)
}

// HiddenChange is ShownChange for the options that /proc/mounts lacks. Those that only say how to make a mount, such as
// bg, do not count.
func (o *Options) HiddenChange(next *Options) string {
	return cmp.Or(
		changed("local_lock", o.LocalLocks(), next.LocalLocks()),
		changed("fsync_on_close", o.FsyncOnClose, next.FsyncOnClose),
		changed("mfsfsyncmintime", o.FsyncMinOpen, next.FsyncMinOpen),
		changed("noshortcircuit", o.NoShort, next.NoShort),
		changed("direct_io", o.DirectIO, next.DirectIO),
		changed("inode32", o.Inode32, next.Inode32),
		changed("readahead_kb", o.ReadAheadKB, next.ReadAheadKB),
		changed("max_background", o.MaxBackground, next.MaxBackground),
		changed("spin_us", o.SpinUS, next.SpinUS),
		changed("stop_delay", o.StopDelay, next.StopDelay),
		changed("debug", o.Debug, next.Debug),
		changed("credential", o.Credential, next.Credential),
		changed("http", o.HTTP, next.HTTP),
		changed("mfspassfile", o.PasswordFile, next.PasswordFile),
		changed("mfsmeta", o.Meta, next.Meta),
	)
}

func changed[T comparable](name string, now, next T) string {
	if now == next {
		return ""
	}
	return name
}
