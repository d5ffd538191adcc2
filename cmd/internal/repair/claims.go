package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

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

func distrustClaimsCommand() *cobra.Command {
	var consumer, until string
	var lost bool
	command := &cobra.Command{
		Use: "distrust", Short: "Declare that a consumer's claims may be missing, as after restoring a backup", Args: cli.NoArguments,
		Long: "Declare that a consumer's claims may be missing, as after restoring a backup.\n\n" +
			"An earlier message without a claim may already have been handled. Instead of running it, the\n" +
			"consumer keeps it for an operator or calls its reconciler. This cannot be undone.\n\n" +
			"Running consumers need no restart: a leased one obeys at once, a transactional one within a minute.\n" +
			"This also holds with Expired: dedup.NewGeneration. Messages need the broker's timestamps.\n" +
			"To allow for its clock, those from the minute after --until count as earlier too.",
	}
	command.Flags().StringVar(&consumer, "consumer", "", "the consumer (required)")
	command.Flags().StringVar(&until, "until", "", "time before which claims may be missing, as in 2026-01-02T15:04:05Z (default now)")
	command.Flags().BoolVar(&lost, "lost", false, "on Redis and DynamoDB, accept a consumer that the store has lost with its claims")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st store.Repairs, o cli.Order, _ []string) error {
		asked := store.DistrustOrder{Consumer: consumer, Lost: lost, Who: o.Who, Why: o.Why}
		if consumer == "" {
			return cli.WrongUse("--consumer is missing")
		}
		if until != "" {
			var err error
			if asked.Until, err = time.Parse(time.RFC3339Nano, until); err != nil {
				return cli.WrongUse("--until is not a time as in 2026-01-02T15:04:05Z")
			}
		}
		said := "are distrusted"
		if o.Dry {
			said = "would be distrusted"
		} else if err := st.Distrust(ctx, asked); err != nil {
			return err
		}
		return s.Print(map[string]string{"consumer": consumer, "claims": said}, "missing claims of "+consumer+" "+said)
	})
}
