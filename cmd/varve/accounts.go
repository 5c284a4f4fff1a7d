package main

import (
	"github.com/varvefs/varve/internal/account"
	"github.com/varvefs/varve/wire"
)

// The host's users and groups, for the life of one tool.
var hostUsers, hostGroups = account.Users(), account.Groups()

// userID finds a user by name or number.
func userID(name string) (uint32, error) { return hostUsers.ID(name) }

func userName(uid uint32) string  { return hostUsers.Name(uid) }
func groupName(gid uint32) string { return hostGroups.Name(gid) }

// prefetchNames looks up the owners of a listing's rows together, before the rows are printed.
func prefetchNames[Row any](db *account.Database, rows []Row, id func(*Row) uint32) {
	ids := make([]uint32, len(rows))
	for i := range rows {
		ids[i] = id(&rows[i])
	}
	db.Prefetch(ids)
}

func prefetchQuotaOwners(list []wire.QuotaInfo) {
	ids := map[string][]uint32{}
	for i := range list {
		ids[list[i].Of] = append(ids[list[i].Of], uint32(list[i].ID))
	}
	hostUsers.Prefetch(ids[wire.QuotaOfUser])
	hostGroups.Prefetch(ids[wire.QuotaOfGroup])
}
