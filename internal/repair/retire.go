package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/repair/census"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/plural"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// RetireConsumer declares that a consumer, or a group of a Postgres stream, is no longer meant to run.
type RetireConsumer struct {
	Order
	// Name is that of the consumer or group.
	Name string
	// Stream retires only the group in this stream, given by its table or topic. Optional.
	Stream string
	// Drop gives up the consumer's dead letters and deferred messages. It does not go with Stream.
	Drop bool
}

// Arguments implements [Action].
func (a RetireConsumer) Arguments() []string {
	return commandLine{"consumers", "retire", a.Name}.text("--stream", a.Stream).on("--drop", a.Drop)
}

// Retirement is what [RetireConsumer] retires: a consumer with its groups, or else one group.
type Retirement struct {
	// Consumer is nil for a group. Both fields are as they were at the time Now.
	Consumer *census.Consumer
	Groups   []*census.Group
	Now      time.Time
	// Losses say what is given up, and Remarks what stays.
	Losses  []string
	Remarks []Remark

	all     *census.Census
	order   store.RetireOrder
	refusal error
}

// Plan returns a [RefusedError] if the name is unknown, a process still runs, an outcome is unknown, or messages would be lost
// without Drop. The result is never nil, and has what was found before an error.
func (a RetireConsumer) Plan(ctx context.Context, st *roles.Store) (*Retirement, error) {
	r := new(Retirement)
	r.refusal = r.plan(ctx, st, a)
	return r, r.refusal
}

// Do is Plan, and then [Retirement.CarryOut].
func (a RetireConsumer) Do(ctx context.Context, st *roles.Store) (*Retirement, error) {
	r, err := a.Plan(ctx, st)
	if err != nil {
		return r, err
	}
	return r, r.CarryOut(ctx, st)
}

func (r *Retirement) plan(ctx context.Context, st *roles.Store, a RetireConsumer) (err error) {
	if a.Drop && a.Stream != "" {
		return mistaken(remarkf("--drop and --stream cannot be combined: a group has no messages of its own"))
	}
	if err := cmp.Or(needRole(st.ConsumerRetiring), needRole(st.Repairs), needRole(st.Watched)); err != nil {
		return err
	}
	if r.all, err = census.Take(ctx, st); err != nil {
		return err
	}
	r.Now = r.all.Now
	if a.Stream == "" && r.all.Consumers[a.Name] != nil {
		r.Consumer = r.all.Consumers[a.Name]
		if err = r.chooseConsumer(); err == nil {
			err = r.findUnpublished(ctx, st)
		}
	} else {
		err = r.chooseGroup(a.Name, a.Stream)
	}
	if err != nil {
		return err
	}
	r.Losses = r.findLosses()
	r.order = store.RetireOrder{Who: a.Who, Why: a.Why, Detail: strings.Join(r.Losses, "; ")}
	for _, g := range r.Groups {
		r.order.Groups = append(r.order.Groups, g.StreamGroup)
	}
	if r.Consumer != nil {
		r.order.Consumer, r.order.DropDeferred = a.Name, a.Drop && r.Consumer.Deferred > 0
		r.order.Detail = strings.Join(append([]string{r.Subject()}, r.Losses...), "; ")
	}
	trial := r.order
	trial.Dry = true
	return errors.Join(r.mayDrop(a.Drop), st.ConsumerRetiring.RetireConsumer(ctx, trial))
}

// Subject names the consumer or group of a plan that has succeeded.
func (r *Retirement) Subject() string {
	if r.Consumer != nil {
		return fmt.Sprintf("consumer %q", r.Consumer.Name)
	}
	return fmt.Sprintf("group %q", r.Groups[0].Name)
}

func (r *Retirement) remark(format string, values ...any) {
	r.Remarks = append(r.Remarks, remarkf(format, values...))
}

func retireGroup(g *census.Group) Action {
	return DryRun{RetireConsumer{Name: g.Name, Stream: g.Stream}}
}

// chooseConsumer refuses a consumer that can't be retired yet, and chooses its groups.
func (r *Retirement) chooseConsumer() error {
	own := r.Consumer
	switch {
	case own.Runs(r.Now):
		return r.stillRuns()
	case r.all.Others[own.Name] != "":
		return r.isOther(own.Name)
	case own.Unknown > 0:
		return refusedWith(remarkf("consumer %q has %s whose outcome is unknown: resolve them first, see `%v`",
			own.Name, plural.Counted(own.Unknown, "record"), ListRecords{Query: store.RecordQuery{Which: store.ChooseUnresolved, Consumer: own.Name}}))
	}
	for _, one := range r.all.Hidden {
		if topics := own.AllTopics(); len(topics) == 0 || slices.Contains(topics, one.Topic) {
			return refusedWith(remarkf("consumer %q may have a group in a stream, but %s", own.Name, census.HiddenText(one)))
		}
	}
	for _, g := range own.Groups {
		heir := slices.IndexFunc(g.Owners, func(other *census.Consumer) bool { return other != own && !other.IsRetired() && other.Uses(g, r.Now) })
		switch {
		case heir >= 0:
			r.remark("group %q of %s stays, since consumer %q has it too", g.Name, g.Stream, g.Owners[heir].Name)
		case g.Reading:
			return refusedWith(remarkf("a process still reads %s as group %q: stop it first", g.Stream, g.Name))
		case slices.ContainsFunc(own.Groups, func(other *census.Group) bool {
			return other.Topic == g.Topic && other.Name == g.Name && other.Stream != g.Stream
		}):
			r.remark("several schemas have this topic and group; if that of %s is this consumer's, run `%v`", g.Stream, retireGroup(g))
		default:
			r.Groups = append(r.Groups, g)
		}
	}
	return nil
}

func (r *Retirement) stillRuns() error {
	own := r.Consumer
	first := remarkf("consumer %q still runs: stop its processes first. One that has not stopped cleanly counts as running for %v after its last sign of life",
		own.Name, census.QuietAfter)
	lines := []Remark{first}
	for _, g := range own.Groups {
		if g.State(r.Now) == census.Former {
			lines = append(lines, remarkf("to retire only its former group %q, run `%v`", g.Name, retireGroup(g)))
		}
	}
	return refusedWith(lines...)
}

func (r *Retirement) isOther(name string) error {
	if r.all.Others[name] == "job" {
		return mistaken(remarkf("%q is a job; see `%v`", name, DryRun{RetireJob{Job: name}}))
	}
	return mistaken(remarkf("%q is a saga with live instances; see `%v`", name, ListSagas{Saga: name, Set: store.SagasLive}))
}

// chooseGroup finds the one group of a name. Its errors don't echo a name that is unknown, which may be a key.
func (r *Retirement) chooseGroup(name, stream string) error {
	isIn := func(table, topic string) bool {
		return stream == "" || stream == table || stream == topic || stream == "watermill_"+topic
	}
	r.Groups = slices.DeleteFunc(slices.Clone(r.all.Groups), func(g *census.Group) bool { return g.Name != name || !isIn(g.Stream, g.Topic) })
	switch {
	case len(r.Groups) == 0 && r.all.Others[name] != "":
		return r.isOther(name)
	case len(r.Groups) == 0:
		if at := slices.IndexFunc(r.all.Hidden, func(one store.HiddenStream) bool { return isIn(one.Stream, one.Topic) }); at >= 0 {
			return refusedWith(remarkf("no consumer or group of this name is seen, but %s", census.HiddenText(r.all.Hidden[at])))
		}
		return mistaken(remarkf("there is no such consumer or group; `%v` lists them", ListConsumers{}))
	case slices.ContainsFunc(r.Groups, func(g *census.Group) bool { return g.Stream != r.Groups[0].Stream }):
		var streams []string
		for _, g := range r.Groups {
			streams = append(streams, g.Stream)
		}
		return mistaken(remarkf("several streams have this group; choose one with --stream: %s", strings.Join(census.Distinct(streams), ", ")))
	case slices.ContainsFunc(r.Groups, func(g *census.Group) bool { return g.Runs(r.Now) }):
		return refusedWith(remarkf("group %q of %s is still in use: stop its processes first", name, r.Groups[0].Stream))
	}
	for _, own := range r.Groups[0].Owners {
		if !own.Runs(r.Now) && !own.IsRetired() {
			r.remark("consumer %q stays; to retire it too, run `%v`", own.Name, DryRun{RetireConsumer{Name: own.Name}})
		}
	}
	return nil
}

// findLosses says what the retirement gives up, a line for each kind.
func (r *Retirement) findLosses() (lines []string) {
	count := func(number int64, noun string) string {
		if number >= store.MaxCount {
			return fmt.Sprintf("%d or more %ss", store.MaxCount, noun)
		}
		return plural.Counted(number, noun)
	}
	for _, g := range r.Groups {
		lines = append(lines, fmt.Sprintf("group %q of %s, with %s", g.Name, g.Stream, count(g.Unread, "unread row")))
	}
	if own := r.Consumer; own != nil && len(r.Groups) == 0 && own.Standing.Unread != nil && !own.Standing.IsIdle() {
		lines = append(lines, plural.Counted(*own.Standing.Unread, "unread message")+" at the broker, and all that came after it had stopped")
	}
	if own := r.Consumer; own != nil && !own.PausedAt.IsZero() {
		lines = append(lines, "its pause")
	}
	if own := r.Consumer; own != nil && own.Deferred > 0 {
		lines = append(lines, count(own.Deferred, "deferred message"))
	}
	if own := r.Consumer; own != nil && own.Letters > 0 {
		lines = append(lines, count(own.Letters, "dead letter"))
	}
	return lines
}

// mayDrop refuses to lose an only copy unless it is asked for, and no process can be left.
func (r *Retirement) mayDrop(drop bool) error {
	switch own := r.Consumer; {
	case own == nil || own.Letters+own.Deferred == 0:
		return nil
	case !drop:
		return refusedWith(remarkf("nothing was changed: consumer %q has dead letters or deferred messages, which are only copies. "+
			"Let a process handle them (see `%v`), or add --drop to give them up", own.Name, ListLetters{Selection: triage.Selection{Consumer: own.Name}}))
	case r.Now.Sub(own.Seen()) < census.QuietAfter:
		return refusedWith(remarkf("nothing was changed: consumer %q has only just stopped, and may have another process. --drop works %v after its last sign of life",
			own.Name, census.QuietAfter))
	}
	return nil
}

// CarryOut retires exactly what was planned, or returns the error of the plan. It begins with the contract, which can't be saved if
// a process has started meanwhile. If a later step fails, the action can be repeated.
func (r *Retirement) CarryOut(ctx context.Context, st *roles.Store) error {
	if r.refusal != nil {
		return r.refusal
	}
	own, order := r.Consumer, r.order
	if own != nil && r.all.Contracts != nil {
		if last := own.Report; !last.At.IsZero() && !last.Consumer.Shadow { // if it returns, its keys are compared with these
			own.Contract.Adopt(census.TermsOf(last.Settings), last.At)
		}
		own.Contract.Retire(slices.MaxFunc([]time.Time{r.Now, own.Seen()}, time.Time.Compare)) // on DynamoDB, two processes may read the clock a second apart
		err := r.all.Contracts.SaveContract(ctx, store.Contract{Consumer: own.Name, Revision: own.Revision + 1, Terms: own.Contract.Encode(store.MaxContractBytes)})
		if errors.Is(err, store.ErrConflict) {
			return refusedWith(remarkf("nothing was changed: the contract of consumer %q has changed just now, so it may run again; see `%v`", own.Name, ListConsumers{}))
		}
		if err != nil {
			return err
		}
	}
	err := st.ConsumerRetiring.RetireConsumer(ctx, order)
	if err == nil && own != nil && own.Letters > 0 {
		err = r.dropLetters(ctx, st.Repairs, order)
	}
	if err == nil && own != nil && !own.PausedAt.IsZero() {
		_, err = servicestate.Resume(ctx, st, servicestate.PauseOrder{Consumer: own.Name, Who: order.Who, Why: order.Why, Now: r.Now})
	}
	if err != nil {
		return fmt.Errorf("%w; run the command again to finish", err)
	}
	return nil
}

// dropLetters leaves a letter that was stored since the census.
func (r *Retirement) dropLetters(ctx context.Context, st store.Repairs, order store.RetireOrder) error {
	const page = 1000
	which := store.LetterQuery{Consumer: order.Consumer}
	for {
		letters, err := st.ListLetters(ctx, which, page)
		if err != nil {
			return err
		}
		for _, one := range letters {
			err := st.DropLetter(ctx, store.LetterOrder{Letter: one.ID, Who: order.Who, Why: order.Why, Until: r.Now})
			if err != nil && !errors.Is(err, store.ErrNoLetter) {
				return err
			}
			which.Before, which.BeforeID = one.LastAt, one.ID
		}
		if len(letters) < page {
			return nil
		}
	}
}
