package state

import "github.com/varvefs/varve/inode"

// What a SetAttr sets.
//
// Deprecated: use the constants of the same names in package inode.
const (
	SetMode     = inode.SetMode
	SetUid      = inode.SetUid
	SetGid      = inode.SetGid
	SetSize     = inode.SetSize
	SetAtime    = inode.SetAtime
	SetMtime    = inode.SetMtime
	SetAtimeNow = inode.SetAtimeNow
	SetMtimeNow = inode.SetMtimeNow
	SetCtime    = inode.SetCtime
	SetKill     = inode.SetKill
	SetGoal     = inode.SetGoal
	SetTrash    = inode.SetTrash
)

// The flags of SetXattr, and the names of the extended attributes that the tree interprets.
//
// Deprecated: use the constants of the same names in package inode.
const (
	XattrCreate  = inode.XattrCreate
	XattrReplace = inode.XattrReplace
	XattrAccess  = inode.XattrAccess
	XattrDefault = inode.XattrDefault
	XattrCaps    = inode.XattrCaps
)
