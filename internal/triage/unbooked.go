package triage

import (
	"context"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// FindUnbooked sets Unbooked, once Whole is set. It reads nothing unless an outcome is unknown.
func (f *Facts) FindUnbooked(ctx context.Context, st *roles.Store) error {
	if st.RecordLister == nil || !slices.ContainsFunc(f.Whole.Consumers, func(one store.ConsumerState) bool { return one.Unresolved+one.Stuck > 0 }) {
		return nil
	}
	found, err := servicestate.LoadReconciled(ctx, st)
	if err == nil {
		f.Unbooked, err = found.Unbooked(ctx, st.RecordLister)
	}
	return err
}

func (f Facts) ofUnbooked() (needs []Need) {
	for _, of := range f.Whole.Consumers {
		count, since := f.unbookedOf(of)
		needs = append(needs, PaidUnbooked.counted(of.Name, count, since)...)
	}
	return needs
}

// unbookedOf counts the payments of a consumer that are not booked, and returns when the first was claimed.
func (f Facts) unbookedOf(of store.ConsumerState) (count int64, since time.Time) {
	for _, one := range f.Unbooked {
		if one.Consumer.Name == of.Name && !of.Shadow {
			count, since = count+1, earlier(since, one.CreatedAt)
		}
	}
	return count, since
}
