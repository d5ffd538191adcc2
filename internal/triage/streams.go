package triage

import (
	"context"
	"slices"

	"github.com/oncebox/oncebox/store"
)

// FindStreams sets Streams, once Whole is set, and adds their sum to its tables.
func (f *Facts) FindStreams(ctx context.Context, st any) (err error) {
	role, has := st.(store.Streaming)
	if !has {
		return nil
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
	for _, one := range f.Streams {
		if HeldStream.exceeded(one.HeldFor) {
			needs = append(needs, HeldStream.state(one.Name, f.Whole.Now.Add(-one.HeldFor), Age(one.HeldFor), one.HeldBy))
		}
	}
	return needs
}
