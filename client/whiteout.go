package client

import "github.com/varvefs/varve/wire"

// renamer returns the process of a rename with these flags. For a whiteout, which it will own, it is mapped by the rule.
func (c *Client) renamer(by *wire.Remover, flags uint32) *wire.Remover {
	if flags&wire.RenameWhiteout == 0 {
		return by
	}
	var owner wire.Remover
	if by != nil {
		owner = *by
	}
	if rule, _ := c.policy.rule(); rule != nil {
		as, _ := rule.Remap(owner.Uid, owner.Gid)
		owner.Uid, owner.Gid = as.Uid, as.Gid
	}
	return &owner
}
