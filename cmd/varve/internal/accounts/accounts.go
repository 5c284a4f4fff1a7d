// Package accounts resolves the names of this host's users and groups, with one cache for the life of a command.
package accounts

import "github.com/varvefs/varve/internal/security/account"

// Users and Groups are those of the host, for the life of one tool.
var Users, Groups = account.Users(), account.Groups()

// UserID finds a user by name or number.
func UserID(name string) (uint32, error) { return Users.ID(name) }

// UserName returns the name of a user.
func UserName(uid uint32) string { return Users.Name(uid) }

// GroupName returns the name of a group.
func GroupName(gid uint32) string { return Groups.Name(gid) }

// Prefetch looks up the owners of a listing's rows together, before the rows are printed.
func Prefetch[Row any](db *account.Database, rows []Row, id func(*Row) uint32) {
	ids := make([]uint32, len(rows))
	for i := range rows {
		ids[i] = id(&rows[i])
	}
	db.Prefetch(ids)
}
