package cli

import (
	"context"
	"errors"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
)

// Planned is an action with a dry run.
type Planned[Result any] interface {
	Plan(ctx context.Context, st *roles.Store) (Result, error)
	Do(ctx context.Context, st *roles.Store) (Result, error)
}

// Perform does an action on the session's store, or plans it in a dry run. An action with wrong values is a [WrongUse].
func Perform[Result any](ctx context.Context, s *Session, action Planned[Result], dry bool) (Result, error) {
	run := action.Do
	if dry {
		run = action.Plan
	}
	result, err := run(ctx, s.Roles())
	if refused, ok := errors.AsType[*repair.RefusedError](err); ok && refused.Mistaken {
		return result, WrongUse("%w", err)
	}
	return result, err
}
