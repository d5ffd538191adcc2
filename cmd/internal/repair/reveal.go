package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/store"
)

// noteReveal records in the trail that hidden data is about to be shown. A role that can't write, or a replica, shows
// it without an entry: it could read the data by SQL as well.
func noteReveal(ctx context.Context, s *cli.Session, what store.Reveal) error {
	trail, err := cli.Role[store.Auditing](s)
	if err == nil {
		what.Who = cmp.Or(cli.Operator(), "unknown")
		err = trail.NoteReveal(ctx, what)
		if state, has := errors.AsType[stateError](err); err != nil && !errors.Is(err, store.ErrNoRights) && (!has || state.SQLState() != readOnly) {
			return fmt.Errorf("nothing is shown without an entry in the trail: %w", err)
		}
	}
	if err != nil {
		s.Note("this is not recorded in the trail, which this connection can't write")
	}
	return nil
}

// stateError is an error of an SQL database.
type stateError interface {
	error
	SQLState() string
}

// readOnly is the SQLSTATE of a write in a read-only transaction.
const readOnly = "25006"
