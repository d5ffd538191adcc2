package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func claimsCommand() *cobra.Command {
	claims := &cobra.Command{Use: "claims", Short: "Inspect and delete the claims of transactional consumers"}
	claims.AddCommand(showClaimCommand(), forgetClaimCommand(), distrustClaimsCommand())
	return claims
}

// byKeyOrID is the help text on identifying a claim.
const byKeyOrID = "Pass the claim id, as shown in logs, or send the key on standard input:\n" +
	"  printf 'order-1' | oncebox %s --consumer billing"

type claimView struct {
	Claim    string  `json:"claim"`
	Consumer string  `json:"consumer"`
	State    string  `json:"state"`
	At       instant `json:"at"`
}

func viewOfClaim(found store.FoundClaim) claimView {
	state := "completed"
	switch {
	case found.Undone:
		state = "undone" // it had failed before
	case found.Failed:
		state = "failed"
	}
	return claimView{Claim: found.ClaimID.String(), Consumer: found.Consumer, State: state, At: instant(found.At)}
}

func (v claimView) table() table {
	return table{{"CLAIM", "CONSUMER", "STATE", "AT"}, {v.Claim, v.Consumer, v.State, v.At}}
}

func showClaimCommand() *cobra.Command {
	var of keyFlags
	command := &cobra.Command{
		Use: "show [claim id]", Short: "Show whether an intent was handled", Args: oneClaim,
		Long: "Show whether an intent was handled.\n\n" + fmt.Sprintf(byKeyOrID, "claims show"),
	}
	of.add(command)
	return reads(command, func(ctx context.Context, s *session, args []string) error {
		id, err := of.claimOr(command, args)
		if err != nil {
			return err
		}
		claim, err := s.findClaim(ctx, id)
		if err != nil {
			return of.explain(ctx, s, args, err)
		}
		view := viewOfClaim(claim)
		return s.print(view, view.table())
	})
}

func forgetClaimCommand() *cobra.Command {
	var of keyFlags
	command := &cobra.Command{
		Use: "forget [claim id]", Short: "Delete a claim, so that the next delivery of its intent runs again", Args: oneClaim,
		Long: "Delete a claim, so that the next delivery of its intent runs again.\n\n" +
			"This repeats the effect. The claim of a dead letter is kept: redrive or drop the letter instead.\n\n" +
			fmt.Sprintf(byKeyOrID, "claims forget"),
	}
	of.add(command)
	return changes(command, func(ctx context.Context, s *session, o order, args []string) error {
		id, err := of.claimOr(command, args)
		if err != nil {
			return err
		}
		claim, err := s.findClaim(ctx, id)
		if err != nil {
			return of.explain(ctx, s, args, err)
		}
		said := "forgotten"
		if o.dry {
			said = "would be forgotten"
		} else if err := s.store.ForgetClaim(ctx, store.ClaimOrder{ClaimID: id, Who: o.who, Why: o.why}); err != nil {
			return err
		}
		view := viewOfClaim(claim)
		return s.print(view, view.table(), said)
	})
}

// findClaim returns a transactional claim. If id is a leased record, the error names the right command.
func (s *session) findClaim(ctx context.Context, id dedup.ClaimID) (store.FoundClaim, error) {
	claim, err := s.store.FindClaim(ctx, id)
	if !errors.Is(err, store.ErrNoClaim) {
		return claim, err
	}
	if _, recordErr := s.store.FindRecord(ctx, id); recordErr == nil {
		return claim, fmt.Errorf("claim %s is one of the leased path; see `oncebox records show %s`", id, id)
	}
	return claim, fmt.Errorf("claim %s: %w: it was never handled, or it was forgotten", id, store.ErrNoClaim)
}
