package repair

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/restore/whole"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// longestDistrust bounds the harm of a mistyped --for, which can't be undone.
const longestDistrust = 24 * time.Hour

// ageless says what an order without --for leaves out.
const ageless = "retries of clients and messages that are published again don't show their age, and would run as new"

func distrustClaimsCommand() *cobra.Command {
	var flags store.DistrustOrder
	var until string
	var all bool
	command := &cobra.Command{
		Use: "distrust", Short: "Declare that a consumer's claims may be missing, as after restoring a backup", Args: cli.NoArguments,
		Long: "Declare that a consumer's claims may be missing, as after restoring a backup.\n\n" +
			"An earlier message, run of a job or step of a saga may already have taken effect. Instead of running it, the\n" +
			"consumer keeps it for an operator or calls its reconciler. This cannot be undone. On Postgres and MongoDB,\n" +
			"`oncebox restore` does this and more.\n\n" +
			"Running consumers need no restart: a leased one obeys within seconds, a transactional one within a minute.\n" +
			"This also holds with Expired: dedup.NewGeneration. To allow for clocks, messages and sagas from the minute\n" +
			"after --until count as earlier too. A client's retry, or a message that is published again, does not show its\n" +
			"age: --for holds those back, and all new intents with them. A call of Do shows it by consumer.WithSent.",
	}
	command.Flags().StringVar(&flags.Consumer, "consumer", "", "the consumer, guard, job or saga")
	command.Flags().BoolVar(&all, "all", false, "all of them, also those that the backup lacks, but no transactional consumers, whose lost writes must be made again")
	command.Flags().StringVar(&until, "until", "", "time before which claims may be missing, as in 2026-01-02T15:04:05Z (default now)")
	command.Flags().DurationVar(&flags.For, "for", 0, "also distrust what arrives within this time, up to 24h")
	command.Flags().BoolVar(&flags.Lost, "lost", false, "accept a consumer that the store does not know, such as one that is newer than the backup")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st store.Repairs, o cli.Order, _ []string) (err error) {
		asked, names := flags, []string{flags.Consumer}
		asked.Who, asked.Why = o.Who, o.Why
		switch {
		case !all && asked.Consumer == "":
			return cli.WrongUse("--consumer is missing; after a restore, give --all")
		case all && (asked.Consumer != "" || asked.Lost):
			return cli.WrongUse("--all goes with neither --consumer nor --lost")
		case all && until == "" && !command.Flags().Changed("for"):
			return cli.WrongUse("--for is missing: %s. Give the time for which they may still come, as in --for 1h, or --for 0 if there are none", ageless)
		case asked.For < 0 || asked.For > longestDistrust || asked.For > 0 && until != "":
			return cli.WrongUse("--for is from 0 to 24h, and does not go with --until")
		case until != "":
			if asked.Until, err = time.Parse(time.RFC3339Nano, until); err != nil {
				return cli.WrongUse("--until is not a time as in 2026-01-02T15:04:05Z")
			}
		}
		if all {
			if err := distrustWhole(ctx, s, asked, o.Dry); err != nil {
				return err
			}
			if names, err = withOutsideEffects(ctx, s); err != nil {
				return err
			}
		}
		if !command.Flags().Changed("for") {
			s.Note("%s; --for holds them back", ageless)
		}
		said := "would be distrusted"
		if !o.Dry {
			said = "are distrusted"
			for _, asked.Consumer = range names {
				if err := st.Distrust(ctx, asked); errors.Is(err, store.ErrNoConsumer) {
					return fmt.Errorf("%w; if the store has lost it with its claims, add --lost", err)
				} else if err != nil {
					return err
				}
			}
		}
		named := strings.Join(names, ", ")
		text := "missing claims of " + named + " " + said
		if named == "" {
			text = "the store knows no leased consumer, guard, job or saga"
		}
		return s.Print(map[string]string{"consumer": named, "claims": said}, text)
	})
}

// distrustWhole covers the consumers and sagas that the store does not know.
func distrustWhole(ctx context.Context, s *cli.Session, order store.DistrustOrder, dry bool) error {
	st, err := cli.Role[interface {
		store.Base
		store.Contracts
	}](s)
	if err == nil {
		_, err = st.Contracts(ctx)
	}
	if err == nil && !dry {
		if failed := moveDue(ctx, roles.Of(st)); failed != nil {
			s.Note("delayed messages that are due are NOT covered (%v): apply the operator's grants, and repeat this", failed)
		}
		var now time.Time
		if now, err = st.Now(ctx); !order.Until.IsZero() && order.Until.Before(now) {
			now = order.Until
		}
		if err == nil {
			err = whole.Declare(ctx, st, now.Add(order.For), false)
		}
	}
	switch {
	case err == nil:
		s.Note("this also holds for each leased consumer, guard, job and saga that the backup does not know")
	case errors.Is(err, store.ErrNoTables), errors.Is(err, store.ErrNoRights):
		s.Note("a consumer that is newer than the backup is NOT covered (%v): run migrate up, apply the operator's grants, and repeat this", err)
		return nil
	}
	return err
}

// withOutsideEffects returns the consumers that are not known to be transactional. A saga may have the name of one that is.
func withOutsideEffects(ctx context.Context, s *cli.Session) (names []string, err error) {
	st, err := cli.Role[store.Watched](s)
	if err != nil {
		return nil, err
	}
	overview, err := st.Overview(ctx)
	if err != nil {
		return nil, err
	}
	leased, err := leasedByName(ctx, st)
	if err != nil {
		return nil, err
	}
	for _, one := range overview.Consumers {
		switch is, known := leased[one.Name]; {
		case one.Shadow:
		case is || !known:
			names = append(names, one.Name)
		case one.Sagas+one.Parked > 0 || hasSagaRules(ctx, roles.Of(st), one.Name):
			names = append(names, one.Name)
			s.Note("%s is a saga and a transactional consumer: its replayed messages become dead letters, to be redriven", one.Name)
		default:
			s.Note("%s is left out as transactional; if a saga has that name too, distrust it with --consumer", one.Name)
		}
	}
	return names, nil
}

// leasedByName says of each consumer whose kind is known whether it is leased. One that has had no message has only its contract.
func leasedByName(ctx context.Context, st store.Watched) (map[string]bool, error) {
	leased := make(map[string]bool)
	if keeper, has := st.(store.Contracts); has {
		all, err := keeper.Contracts(ctx)
		if err != nil && !errors.Is(err, store.ErrNoTables) && !errors.Is(err, store.ErrNoRights) {
			return nil, err
		}
		for _, one := range all {
			var signed contract.Contract
			_ = json.Unmarshal(one.Terms, &signed) // its kind stays unknown
			for _, deployment := range signed.Deployments {
				leased[one.Consumer] = leased[one.Consumer] || deployment.Leased
			}
		}
	}
	reports, err := triage.ReportsOf(ctx, st, "", store.ReportsCurrent)
	for _, one := range reports {
		leased[one.Consumer.Name] = leased[one.Consumer.Name] || one.Settings.Path != "transactional"
	}
	return leased, err
}

// hasSagaRules reports whether the first version of a saga may have run under this name.
func hasSagaRules(ctx context.Context, st *roles.Store, name string) bool {
	if st.Sagas == nil {
		return false
	}
	_, err := st.Sagas.SagaRules(ctx, name, 1)
	return !errors.Is(err, store.ErrNoSagaRules)
}
