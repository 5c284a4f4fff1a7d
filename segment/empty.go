package segment

import (
	"errors"

	"github.com/varvefs/varve/chunk"
)

// MakeEmpty durably makes chunks without data, at version 0, in the place of any that the store has.
func (r Repair) MakeEmpty(ids []chunk.ID) error {
	imports := make([]*Import, 0, len(ids))
	for _, id := range ids {
		imp, err := r.Begin(id, 0)
		if err != nil {
			return err
		}
		defer imp.Abort()
		imp.Reclaim()
		imports = append(imports, imp)
	}
	return errors.Join(r.CommitAll(imports)...)
}
