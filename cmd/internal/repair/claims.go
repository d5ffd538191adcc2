package repair

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// ClaimsCommand returns `oncebox claims`.
func ClaimsCommand() *cobra.Command {
	claims := &cobra.Command{Use: "claims", Short: "Inspect and delete the claims of transactional consumers"}
	claims.AddCommand(showClaimCommand(), forgetClaimCommand(), distrustClaimsCommand())
	return claims
}

type claimView struct {
	Claim    string      `json:"claim"`
	Consumer string      `json:"consumer"`
	State    string      `json:"state"`
	At       cli.Instant `json:"at"`
}

func viewOfClaim(found store.FoundClaim) claimView {
	state := "completed"
	switch {
	case found.Undone:
		state = "undone" // it had failed before
	case found.Failed:
		state = "failed"
	}
	return claimView{Claim: found.ClaimID.String(), Consumer: found.Consumer, State: state, At: cli.Instant(found.At)}
}

func (v claimView) table() cli.Table {
	return cli.Table{{"CLAIM", "CONSUMER", "STATE", "AT"}, {v.Claim, v.Consumer, v.State, v.At}}
}

func showClaimCommand() *cobra.Command {
	var of cli.KeyFlags
	command := &cobra.Command{
		Use: "show [claim id]", Short: "Show whether an intent was handled", Args: cli.OneClaim,
		Long: "Show whether an intent was handled.\n\n" + fmt.Sprintf(cli.ByKeyOrID, "claims show"),
	}
	of.Add(command)
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st store.Repairs, args []string) error {
		id, err := of.ClaimOr(command, args)
		if err != nil {
			return err
		}
		claim, err := findClaim(ctx, st, id)
		if err != nil {
			return of.Explain(ctx, s, args, err)
		}
		view := viewOfClaim(claim)
		return s.Print(view, view.table())
	})
}

func forgetClaimCommand() *cobra.Command {
	var of cli.KeyFlags
	command := &cobra.Command{
		Use: "forget [claim id]", Short: "Delete a claim, so that the next delivery of its intent runs again", Args: cli.OneClaim,
		Long: "Delete a claim, so that the next delivery of its intent runs again.\n\n" +
			"This repeats the effect. The claim of a dead letter is kept: redrive or drop the letter instead.\n\n" +
			fmt.Sprintf(cli.ByKeyOrID, "claims forget"),
	}
	of.Add(command)
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st store.Repairs, o cli.Order, args []string) error {
		id, err := of.ClaimOr(command, args)
		if err != nil {
			return err
		}
		claim, err := findClaim(ctx, st, id)
		if err != nil {
			return of.Explain(ctx, s, args, err)
		}
		said := "forgotten"
		if o.Dry {
			said = "would be forgotten"
		} else if err := st.ForgetClaim(ctx, store.ClaimOrder{ClaimID: id, Who: o.Who, Why: o.Why}); err != nil {
			return err
		}
		view := viewOfClaim(claim)
		return s.Print(view, view.table(), said)
	})
}

// findClaim returns a transactional claim. If id is a leased record, the error names the right command.
func findClaim(ctx context.Context, st store.Repairs, id dedup.ClaimID) (store.FoundClaim, error) {
	claim, err := st.FindClaim(ctx, id)
	if !errors.Is(err, store.ErrNoClaim) {
		return claim, err
	}
	if _, recordErr := st.FindRecord(ctx, id); recordErr == nil {
		return claim, fmt.Errorf("claim %s is one of the leased path; see `oncebox records show %s`", id, id)
	}
	return claim, fmt.Errorf("claim %s: %w: it was never handled, or it was forgotten", id, store.ErrNoClaim)
}
