package consumers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/lifecycle"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

type retiring interface {
	store.Watched
	store.ConsumerRetiring
	store.Repairs
}

// retirement is what a command retires: a consumer with its groups, or else one group.
type retirement struct {
	*census
	session  *cli.Session
	consumer *consumer
	chosen   []*group
}

// retiredView is the result of `oncebox consumers retire`.
type retiredView struct {
	Consumer string      `json:"consumer"`
	State    string      `json:"state"`
	Letters  int64       `json:"dead_letters"`
	Deferred int64       `json:"deferred"`
	Groups   []groupView `json:"groups"`
}

func retireCommand() *cobra.Command {
	var stream string
	var drop bool
	command := &cobra.Command{
		Use: "retire <consumer or group>", Short: "Declare that a consumer is no longer meant to run", Args: cobra.ExactArgs(1),
		Long: "Declare that a consumer, or a group of a Postgres stream, is no longer meant to run.\n\n" +
			"This stops nothing: first remove the consumer from its program. Other consumers, alerts and the\n" +
			"clean-up of streams then no longer count with it, so a sweeper may delete rows that it has not read.\n" +
			"Its dead letters and deferred messages are only copies, and must be gone or go with --drop.\n\n" +
			"Its claims, versions and place in each stream are kept. If it runs again, it is no longer retired,\n" +
			"goes on from there, and logs that it may have missed rows. Groups, durables and queues at other\n" +
			"brokers are left alone: delete them there. If the consumer is paused, that ends.",
	}
	command.Flags().StringVar(&stream, "stream", "", "retire only the group of this name in this stream, given by its table or topic")
	command.Flags().BoolVar(&drop, "drop", false, "drop its dead letters and deferred messages; they are never handled")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st retiring, o cli.Order, args []string) error {
		if drop && stream != "" {
			return cli.WrongUse("--drop and --stream cannot be combined: a group has no messages of its own")
		}
		all, err := takeCensus(ctx, st)
		if err != nil {
			return err
		}
		r := &retirement{census: all, session: s}
		if r.consumer = all.consumers[args[0]]; r.consumer != nil && stream == "" {
			err = r.chooseConsumer()
		} else {
			r.consumer, err = nil, r.chooseGroup(args[0], stream)
		}
		if err != nil {
			return err
		}
		return r.carryOut(ctx, st, o, drop)
	})
}

// command returns a suggestion for this session.
func (r *retirement) command(arguments ...string) string {
	return "`" + r.session.Here(triage.CommandOf(arguments...)) + "`"
}

func (r *retirement) commandFor(g *group) string {
	return r.command("consumers", "retire", g.Name, "--stream", g.Stream, "--dry-run")
}

// chooseConsumer refuses a consumer that can't be retired yet, and chooses its groups.
func (r *retirement) chooseConsumer() error {
	own := r.consumer
	switch {
	case own.runs(r.now):
		return r.stillRuns()
	case r.others[own.name] != "":
		return r.isOther(own.name)
	case own.unknown > 0:
		return fmt.Errorf("consumer %q has %s whose outcome is unknown: resolve them first, see %s",
			own.name, cli.Counted(own.unknown, "record"), r.command("records", "list", "--consumer", own.name))
	}
	for _, one := range r.hidden {
		if topics := own.allTopics(); len(topics) == 0 || slices.Contains(topics, one.Topic) {
			return fmt.Errorf("consumer %q may have a group in a stream, but %s", own.name, hiddenText(one))
		}
	}
	for _, g := range own.groups {
		heir := slices.IndexFunc(g.owners, func(other *consumer) bool { return other != own && !other.isRetired() && other.uses(g, r.now) })
		switch {
		case heir >= 0:
			r.session.Note("group %q of %s stays, since consumer %q has it too", g.Name, g.Stream, g.owners[heir].name)
		case g.Reading:
			return fmt.Errorf("a process still reads %s as group %q: stop it first", g.Stream, g.Name)
		case slices.ContainsFunc(own.groups, func(other *group) bool {
			return other.Topic == g.Topic && other.Name == g.Name && other.Stream != g.Stream
		}):
			r.session.Note("several schemas have this topic and group; if that of %s is this consumer's, run %s", g.Stream, r.commandFor(g))
		default:
			r.chosen = append(r.chosen, g)
		}
	}
	return nil
}

func (r *retirement) stillRuns() error {
	own := r.consumer
	text := fmt.Sprintf("consumer %q still runs: stop its processes first. One that has not stopped cleanly counts as running for %v after its last sign of life",
		own.name, quietAfter)
	lines := []string{text}
	for _, g := range own.groups {
		if g.state(r.now) == former {
			lines = append(lines, fmt.Sprintf("to retire only its former group %q, run %s", g.Name, r.commandFor(g)))
		}
	}
	return errors.New(strings.Join(lines, "\n"))
}

func (r *retirement) isOther(name string) error {
	if r.others[name] == "job" {
		return cli.WrongUse("%q is a job; see %s", name, r.command("jobs", "retire", name, "--dry-run"))
	}
	return cli.WrongUse("%q is a saga with live instances; see %s", name, r.command("saga", "list", "--live", name))
}

// chooseGroup finds the one group of a name. Its errors don't echo a name that is unknown, which may be a key.
func (r *retirement) chooseGroup(name, stream string) error {
	isIn := func(table, topic string) bool {
		return stream == "" || stream == table || stream == topic || stream == "watermill_"+topic
	}
	r.chosen = slices.DeleteFunc(slices.Clone(r.groups), func(g *group) bool { return g.Name != name || !isIn(g.Stream, g.Topic) })
	switch {
	case len(r.chosen) == 0 && r.others[name] != "":
		return r.isOther(name)
	case len(r.chosen) == 0:
		if at := slices.IndexFunc(r.hidden, func(one store.HiddenStream) bool { return isIn(one.Stream, one.Topic) }); at >= 0 {
			return fmt.Errorf("no consumer or group of this name is seen, but %s", hiddenText(r.hidden[at]))
		}
		return cli.WrongUse("there is no such consumer or group; %s lists them", r.command("consumers"))
	case slices.ContainsFunc(r.chosen, func(g *group) bool { return g.Stream != r.chosen[0].Stream }):
		var streams []string
		for _, g := range r.chosen {
			streams = append(streams, g.Stream)
		}
		return cli.WrongUse("several streams have this group; choose one with --stream: %s", strings.Join(distinct(streams), ", "))
	case slices.ContainsFunc(r.chosen, func(g *group) bool { return g.runs(r.now) }):
		return fmt.Errorf("group %q of %s is still in use: stop its processes first", name, r.chosen[0].Stream)
	}
	for _, own := range r.chosen[0].owners {
		if !own.runs(r.now) && !own.isRetired() {
			r.session.Note("consumer %q stays; to retire it too, run %s", own.name, r.command("consumers", "retire", own.name, "--dry-run"))
		}
	}
	return nil
}

// losses says what the retirement gives up, a line for each kind.
func (r *retirement) losses() (lines []string) {
	count := func(number int64, noun string) string {
		if number >= store.MaxCount {
			return fmt.Sprintf("%d or more %ss", store.MaxCount, noun)
		}
		return cli.Counted(number, noun)
	}
	for _, g := range r.chosen {
		lines = append(lines, fmt.Sprintf("group %q of %s, with %s", g.Name, g.Stream, count(g.Unread, "unread row")))
	}
	if own := r.consumer; own != nil && !own.pausedAt.IsZero() {
		lines = append(lines, "its pause")
	}
	if own := r.consumer; own != nil && own.deferred > 0 {
		lines = append(lines, count(own.deferred, "deferred message"))
	}
	if own := r.consumer; own != nil && own.letters > 0 {
		lines = append(lines, count(own.letters, "dead letter"))
	}
	return lines
}

// mayDrop refuses to lose an only copy unless it is asked for, and no process can be left.
func (r *retirement) mayDrop(drop bool) error {
	switch own := r.consumer; {
	case own == nil || own.letters+own.deferred == 0:
		return nil
	case !drop:
		return fmt.Errorf("nothing was changed: consumer %q has dead letters or deferred messages, which are only copies. "+
			"Let a process handle them (see %s), or add --drop to give them up", own.name, r.command("dead", "list", "--consumer", own.name))
	case r.now.Sub(own.seen()) < quietAfter:
		return fmt.Errorf("nothing was changed: consumer %q has only just stopped, and may have another process. --drop works %v after its last sign of life",
			own.name, quietAfter)
	}
	return nil
}

func (r *retirement) carryOut(ctx context.Context, st retiring, o cli.Order, drop bool) error {
	view, losses := retiredView{State: "would be retired", Groups: groupViews(r.chosen, r.now)}, r.losses()
	order := store.RetireOrder{Who: o.Who, Why: o.Why, Dry: true, Detail: strings.Join(losses, "; ")}
	for _, g := range r.chosen {
		order.Groups = append(order.Groups, g.StreamGroup)
	}
	var what string
	if own := r.consumer; own != nil {
		what, view.Consumer, view.Letters, view.Deferred = fmt.Sprintf("consumer %q", own.name), own.name, own.letters, own.deferred
		order.Consumer, order.DropDeferred, order.Detail = own.name, drop && own.deferred > 0, strings.Join(append([]string{what}, losses...), "; ")
	} else {
		what = fmt.Sprintf("group %q", r.chosen[0].Name)
	}
	if err := r.announce(losses); err != nil {
		return err
	}
	if err := errors.Join(r.mayDrop(drop), st.RetireConsumer(ctx, order)); err != nil {
		return err
	}
	if order.Dry = o.Dry; !o.Dry {
		if err := r.change(ctx, st, order); err != nil {
			return err
		}
		view.State = "is retired"
		for i := range view.Groups {
			view.Groups[i].State = retired
		}
	}
	return r.session.Print(view, what+" "+view.State)
}

// announce says what is given up, before anything is. JSON has that in its one value.
func (r *retirement) announce(losses []string) error {
	for _, line := range losses {
		if r.session.JSON {
			r.session.Note("gives up: %s", line)
		} else if err := r.session.Print(nil, "gives up: "+line); err != nil {
			return err
		}
	}
	return nil
}

// change begins with the contract, which can't be saved if a process has started since the census. If a later step fails,
// the command can be repeated.
func (r *retirement) change(ctx context.Context, st retiring, order store.RetireOrder) error {
	own := r.consumer
	if own != nil && r.contracts != nil {
		if last := own.report; !last.At.IsZero() && !last.Consumer.Shadow { // if it returns, its keys are compared with these
			own.contract.Adopt(termsOf(last.Settings), last.At)
		}
		own.contract.Retire(later(r.now, own.seen())) // on DynamoDB, two processes may read the clock a second apart
		err := r.contracts.SaveContract(ctx, store.Contract{Consumer: own.name, Revision: own.revision + 1, Terms: own.contract.Encode(store.MaxContractBytes)})
		if errors.Is(err, store.ErrConflict) {
			return fmt.Errorf("nothing was changed: the contract of consumer %q has changed just now, so it may run again; see %s", own.name, r.command("consumers"))
		}
		if err != nil {
			return err
		}
	}
	err := st.RetireConsumer(ctx, order)
	if err == nil && own != nil && own.letters > 0 {
		err = r.dropLetters(ctx, st, order)
	}
	if err == nil && own != nil && !own.pausedAt.IsZero() {
		_, err = lifecycle.Resume(ctx, roles.Of(st), lifecycle.Order{Consumer: own.name, Who: order.Who, Why: order.Why, Now: r.now})
	}
	if err != nil {
		return fmt.Errorf("%w; run the command again to finish", err)
	}
	return nil
}

// dropLetters leaves a letter that was stored since the census.
func (r *retirement) dropLetters(ctx context.Context, st store.Repairs, order store.RetireOrder) error {
	const page = 1000
	which := store.LetterQuery{Consumer: order.Consumer}
	for {
		letters, err := st.ListLetters(ctx, which, page)
		if err != nil {
			return err
		}
		for _, one := range letters {
			err := st.DropLetter(ctx, store.LetterOrder{Letter: one.ID, Who: order.Who, Why: order.Why, Until: r.now})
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
