package triage

import (
	"context"

	"github.com/oncebox/oncebox/internal/restore/whole"
	"github.com/oncebox/oncebox/internal/roles"
)

// FindRestore sets Restore.
func (f *Facts) FindRestore(ctx context.Context, st *roles.Store) (err error) {
	if whole.CanHold(st) {
		f.Restore, err = whole.Load(ctx, st)
	}
	return err
}

func (f Facts) ofRestore() (needs []Need) {
	if f.Restore.Sign != "" {
		needs = append(needs, GoneBack.state("database", f.Restore.Noticed, f.Restore.Sign))
	}
	if f.Restore.Open {
		needs = append(needs, OpenRestore.state("database", f.Restore.Until, f.Outbox.Delayed))
	}
	return needs
}
