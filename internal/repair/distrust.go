package repair

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// DistrustClaims declares that claims may be missing, so that earlier work waits for an operator. It can't be undone.
type DistrustClaims struct {
	Order
	// Consumer names a consumer, guard, job or saga. Lost accepts a name that the store does not know.
	Consumer string
	Lost     bool
	// All covers everything but transactional consumers, in place of Consumer.
	All bool
	// Until is the time before which claims may be missing. Defaults to now.
	Until time.Time
	// For also distrusts what arrives within this time, up to 24 hours. It does not go with Until.
	For time.Duration
}

// Arguments implements [Action].
func (a DistrustClaims) Arguments() []string {
	line := commandLine{"claims", "distrust"}.text("--consumer", a.Consumer).on("--lost", a.Lost).on("--all", a.All)
	if a.Until.IsZero() {
		return line.text("--for", a.For.String())
	}
	return line.instant("--until", a.Until)
}

// longestDistrust bounds the harm of a mistyped For, which can't be undone.
const longestDistrust = 24 * time.Hour

// Distrusted is the result of [DistrustClaims].
type Distrusted struct {
	Consumers []string
	// Remarks say what else is covered, and what is not. They come with an error too.
	Remarks []Remark
}

func (d *Distrusted) remark(format string, values ...any) {
	d.Remarks = append(d.Remarks, remarkf(format, values...))
}

// Plan returns who would be distrusted.
func (a DistrustClaims) Plan(ctx context.Context, st *roles.Store) (Distrusted, error) {
	return a.run(ctx, st, true)
}

// Do returns a [RefusedError] for a wrong For, and [store.ErrNoConsumer] for an unknown name without Lost.
func (a DistrustClaims) Do(ctx context.Context, st *roles.Store) (Distrusted, error) {
	return a.run(ctx, st, false)
}

func (a DistrustClaims) run(ctx context.Context, st *roles.Store, dry bool) (result Distrusted, err error) {
	if a.For < 0 || a.For > longestDistrust || a.For > 0 && !a.Until.IsZero() {
		return result, mistaken(remarkf("--for is from 0 to 24h, and does not go with --until"))
	}
	if err := needRole(st.Repairs); err != nil {
		return result, err
	}
	if a.All {
		if err := a.coverUnknown(ctx, st, dry, &result); err != nil {
			return result, err
		}
		err = result.findConsumers(ctx, st)
	} else {
		result.Consumers = []string{a.Consumer}
	}
	if err != nil || dry {
		return result, err
	}
	for _, name := range result.Consumers {
		err := st.Repairs.Distrust(ctx, store.DistrustOrder{Consumer: name, Until: a.Until, For: a.For, Lost: a.Lost, Who: a.Who, Why: a.Why})
		if err != nil {
			return result, err
		}
	}
	return result, nil
}

// coverUnknown distrusts the consumers and sagas that the store does not know.
func (a DistrustClaims) coverUnknown(ctx context.Context, st *roles.Store, dry bool, result *Distrusted) error {
	if err := cmp.Or(needRole(st.Clock), needRole(st.Contracts), needRole(st.Watched)); err != nil {
		return err
	}
	_, err := st.Contracts.Contracts(ctx)
	if err == nil && !dry {
		if err := moveDue(ctx, st); err != nil {
			result.remark("delayed messages that are due are NOT covered (%v): apply the operator's grants, and repeat this", err)
		}
		err = a.declare(ctx, st)
	}
	switch {
	case err == nil:
		result.remark("this also holds for each leased consumer, guard, job and saga that the backup does not know")
	case servicestate.IsUnprepared(err):
		result.remark("a consumer that is newer than the backup is NOT covered (%v): run migrate up, apply the operator's grants, and repeat this", err)
		return nil
	}
	return err
}

func (a DistrustClaims) declare(ctx context.Context, st *roles.Store) error {
	until, err := st.Clock.Now(ctx)
	if err != nil {
		return err
	}
	if !a.Until.IsZero() && a.Until.Before(until) {
		until = a.Until
	}
	return servicestate.DeclareRestore(ctx, st, until.Add(a.For), false)
}

// findConsumers adds those that are not known to be transactional. A saga may have the name of a transactional consumer.
func (d *Distrusted) findConsumers(ctx context.Context, st *roles.Store) error {
	overview, err := st.Watched.Overview(ctx)
	if err != nil {
		return err
	}
	leased, err := leasedByName(ctx, st)
	if err != nil {
		return err
	}
	for _, one := range overview.Consumers {
		isLeased, known := leased[one.Name]
		switch {
		case one.Shadow:
		case isLeased || !known:
			d.Consumers = append(d.Consumers, one.Name)
		case one.Sagas+one.Parked > 0 || hasSagaRules(ctx, st, one.Name):
			d.Consumers = append(d.Consumers, one.Name)
			d.remark("%s is a saga and a transactional consumer: its replayed messages become dead letters, to be redriven", one.Name)
		default:
			d.remark("%s is left out as transactional; if a saga has that name too, distrust it with --consumer", one.Name)
		}
	}
	return nil
}

// leasedByName says of each consumer whose kind is known whether it is leased. One that has had no message has only its contract.
func leasedByName(ctx context.Context, st *roles.Store) (map[string]bool, error) {
	leased := make(map[string]bool)
	all, err := servicestate.ConsumerContracts(ctx, st.Contracts)
	if servicestate.UnlessUnprepared(err) != nil {
		return nil, err
	}
	for _, one := range all {
		var signed contract.Contract
		_ = json.Unmarshal(one.Terms, &signed) // its kind stays unknown
		for _, deployment := range signed.Deployments {
			leased[one.Consumer] = leased[one.Consumer] || deployment.Leased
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
