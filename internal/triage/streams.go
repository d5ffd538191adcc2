package triage

import (
	"context"
	"slices"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// StreamWaitsOf returns the groups for which the clean-up of streams waits; none if the store lacks the role [store.Grouping].
func StreamWaitsOf(ctx context.Context, st *roles.Store) ([]store.StreamWait, error) {
	if role := st.Grouping; role != nil {
		return role.StreamWaits(ctx)
	}
	return nil, nil
}

// FindStreams sets Streams and Waits, once Whole is set, and adds their sum to its tables.
func (f *Facts) FindStreams(ctx context.Context, st *roles.Store) (err error) {
	role := st.Streaming
	if role == nil {
		return nil
	}
	if f.Waits, err = StreamWaitsOf(ctx, st); err != nil {
		return err
	}
	if f.Streams, err = role.Streams(ctx); len(f.Streams) == 0 {
		return err
	}
	sum := store.TableState{Name: "streams"}
	for _, one := range f.Streams {
		sum.Rows, sum.DeadRows, sum.Bytes, sum.Inserted = sum.Rows+one.Rows, sum.DeadRows+one.DeadRows, sum.Bytes+one.Bytes, sum.Inserted+one.Inserted
	}
	f.Whole.Tables = append(slices.Clip(f.Whole.Tables), sum)
	return err
}

func (f Facts) ofStreams() (needs []Need) {
	for _, one := range f.Waits {
		if waited := f.Whole.Now.Sub(one.Since); UnreadStream.exceeded(waited) && !f.Pauses.Explain(one) {
			needs = append(needs, UnreadStream.state(one.Group, one.Since, one.Stream, Age(waited)))
		}
	}
	return needs
}
