package admin

import (
	"context"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// QuotaOf names a quota of the file system that a Target lies on: that of a user or group or, of neither, of the Target, a directory.
type QuotaOf struct {
	Kind string // wire.QuotaOfUser, wire.QuotaOfGroup; empty: the directory
	ID   uint32
}

func (t *Target) quotaArgs(of QuotaOf) wire.QuotaArgs {
	if of.Kind == "" {
		return wire.QuotaArgs{Of: wire.QuotaOfDir, Ino: uint64(t.ino)}
	}
	return wire.QuotaArgs{Of: of.Kind, ID: of.ID}
}

// Quota tells limits and use, also where nothing is limited.
func (t *Target) Quota(ctx context.Context, of QuotaOf) (*wire.QuotaInfo, error) {
	return ask[wire.QuotaInfo](ctx, t.put, wire.AskGetQuota, t.quotaArgs(of))
}

// SetQuota changes the limits that change names (Soft, Hard, Grace) and tells what they are then. Only the superuser may.
func (t *Target) SetQuota(ctx context.Context, of QuotaOf, change wire.QuotaArgs) (*wire.QuotaInfo, error) {
	if t.readOnly {
		return nil, status.ReadOnly
	}
	args := t.quotaArgs(of)
	args.Soft, args.Hard, args.Grace = change.Soft, change.Hard, change.Grace
	return ask[wire.QuotaInfo](ctx, t.put, wire.AskSetQuota, args)
}

// Quotas lists the quotas of the file system that the Target lies on: all for the superuser, for others those that concern them.
func (t *Target) Quotas(ctx context.Context) (all []wire.QuotaInfo, err error) {
	for args := (wire.QuotaListArgs{}); ; {
		part, err := ask[wire.QuotaList](ctx, t.put, wire.AskListQuotas, args)
		if err != nil {
			return nil, err
		}
		all = append(all, part.Quotas...)
		if args.From = part.Next; args.From == 0 {
			return all, nil
		}
	}
}

// Usage lists what each user (wire.QuotaOfUser) or each group owns in the file system that the Target lies on, with or
// without a quota. Others than the superuser see themselves and their groups.
func (t *Target) Usage(ctx context.Context, of string) ([]wire.OwnerUsage, error) {
	return allParts(func(from uint64) ([]wire.OwnerUsage, uint64, error) {
		r, err := ask[wire.UsageList](ctx, t.put, wire.AskUsage, wire.UsageArgs{Of: of, From: uint32(from)})
		if err != nil {
			return nil, 0, err
		}
		return r.Owners, uint64(r.Next), nil
	})
}
