package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/store"
)

// knows returns an error if the store has never seen a consumer or saga of this name. Call it when a result is empty:
// after a typo, "none" would suggest that all is well.
func (s *session) knows(ctx context.Context, name string) error {
	if name == "" {
		return nil
	}
	whole, err := s.store.Overview(ctx)
	if err != nil {
		return err
	}
	var names []string
	for _, one := range whole.Consumers {
		names = append(names, one.Name)
	}
	if len(names) == 0 || slices.Contains(names, name) {
		return nil
	}
	return wrongUse("no consumer or saga has this name; there are: %s", strings.Join(slices.Compact(names), ", "))
}

// explain adds to ErrNoClaim why a lookup by key can miss an intent that was handled, since operators act on "never
// handled".
func (k *keyFlags) explain(ctx context.Context, s *session, args []string, err error) error {
	if len(args) > 0 || !errors.Is(err, store.ErrNoClaim) {
		return err
	}
	if unknown := s.knows(ctx, k.consumer); unknown != nil {
		return unknown
	}
	return fmt.Errorf("%w; if its consumer's keys have a scope or a stable time, give --scope or --at", err)
}
