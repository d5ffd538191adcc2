package repair

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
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
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, _ store.Repairs, args []string) error {
		id, err := of.ClaimOr(command, args)
		if err != nil {
			return err
		}
		claim, err := repair.ShowClaim{Claim: id}.Find(ctx, s.Roles())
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
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ store.Repairs, o cli.Order, args []string) error {
		id, err := of.ClaimOr(command, args)
		if err != nil {
			return err
		}
		claim, err := cli.Perform(ctx, s, repair.ForgetClaim{Order: orderOf(o), Claim: id}, o.Dry)
		if err != nil {
			return of.Explain(ctx, s, args, err)
		}
		said := "forgotten"
		if o.Dry {
			said = "would be forgotten"
		}
		view := viewOfClaim(claim)
		return s.Print(view, view.table(), said)
	})
}
