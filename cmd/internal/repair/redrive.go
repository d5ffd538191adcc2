package repair

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// redriveStore is what it takes to publish letters again, and to tell what other consumers will do with them.
type redriveStore interface {
	letterStore
	store.Operator
	store.Watched
	store.Records
}

func redriveCommand() *cobra.Command {
	var sent redriving
	var to string
	var asNew, anyway bool
	command := &cobra.Command{
		Use:   "redrive [letter]...",
		Short: "Send dead letters again, oldest first",
		Long: "Send dead letters again, oldest first. Pass their ids, or select them with --consumer, --class,\n" +
			"--topic, --cause and --holding. A letter that has failed again keeps its place. Ids go in your order.\n\n" +
			"If a letter's consumer defers messages, it gets the letter through the database, and nothing is\n" +
			"published. A letter that holds its key runs before the messages behind it.\n\n" +
			"Otherwise a relay publishes the messages, and every consumer of the topic gets them.\n" +
			"Other consumers of oncebox ack them without running. Those of an earlier release, and those of another\n" +
			"topic named by --to, run them unless they have their claims; the output shows which do.\n\n" +
			"A letter is refused if its intent has taken effect through another message, or may have. --as-new\n" +
			"runs it anyway and repeats the effect: a customer may be charged twice.\n\n" +
			"--forecast and --until refuse letters that have changed since you inspected them. Start with\n" +
			"`oncebox dead causes`, which prints such commands, or with --dry-run.",
	}
	command.Flags().StringVar(&to, "to", "", "publish to this topic (default: each letter's original topic)")
	command.Flags().BoolVar(&asNew, "as-new", false, "run intents again even if they have taken effect, or may have")
	command.Flags().BoolVar(&anyway, "anyway", false, "continue even if no relay is running to publish the messages")
	return lettersOrder(command, "redriven", &sent, func(ctx context.Context, s *cli.Session, st redriveStore, ids [][16]byte) error {
		if anyway {
			return nil
		}
		return relayAlive(ctx, s, st, func(store.OutboxState) (bool, error) { return publishesAny(ctx, st, ids, to) })
	}, func(ctx context.Context, st redriveStore, asked store.LetterOrder, dry bool) (kept time.Duration, err error) {
		return sent.redrive(ctx, st, store.RedriveOrder{LetterOrder: asked, Topic: to, AsNew: asNew, Dry: dry})
	})
}

// relayAlive returns an error if no relay is running although one is needed.
func relayAlive(ctx context.Context, s *cli.Session, st store.Operator, needed func(store.OutboxState) (bool, error)) error {
	state, err := st.State(ctx)
	var lapse triage.Lapse
	if err == nil {
		lapse, err = triage.CountCalls(ctx, roles.Of(st), &state)
	}
	if err != nil || state.Relays > 0 {
		return err
	}
	is, err := needed(state)
	if err == nil && is && lapse != "" {
		err = fmt.Errorf("no relay is alive%s, so nothing would be sent: schedule that call once a minute, or use --anyway and call it yourself", lapse)
	} else if err == nil && is {
		err = fmt.Errorf("no relay is alive, so nothing would be sent: start one, or use --anyway and then `%s`", s.Here("oncebox relay"))
	}
	return err
}

// publishesAny reports whether redriving the letters to a topic, or to their own, would publish any of them.
func publishesAny(ctx context.Context, st letterStore, ids [][16]byte, topic string) (bool, error) {
	for _, id := range ids {
		letter, err := st.FindLetter(ctx, id)
		if errors.Is(err, store.ErrNoLetter) {
			continue
		}
		if err != nil {
			return false, err
		}
		if direct, err := goesDirectly(ctx, st, letter, topic); err != nil || !direct {
			return true, err
		}
	}
	return false, nil
}

// goesDirectly reports whether a whole letter would reach its consumer without being published.
func goesDirectly(ctx context.Context, st letterStore, letter store.StoredLetter, topic string) (bool, error) {
	forecasts, err := st.Forecast(ctx, []store.StoredLetter{letter})
	return err == nil && forecasts[0].Direct && store.RedriveOrder{Topic: topic}.ToOwnTopic(letter), err
}

func dropLettersCommand() *cobra.Command {
	command := &cobra.Command{
		Use:   "drop [letter]...",
		Short: "Permanently remove dead letters, with their messages",
		Long: "Permanently remove dead letters, with their messages. Pass their ids, or select them with\n" +
			"--consumer, --class, --topic, --cause and --holding. Their claims stay until their retention ends,\n" +
			"so a redelivered message is dead-lettered again. If a letter holds its key, the messages behind it\n" +
			"run without it.",
	}
	ready := func(context.Context, *cli.Session, letterStore, [][16]byte) error { return nil }
	return lettersOrder(command, "dropped", new(redriving), ready, func(ctx context.Context, st letterStore, asked store.LetterOrder, dry bool) (time.Duration, error) {
		if !dry {
			return 0, st.DropLetter(ctx, asked)
		}
		letter, err := st.FindLetter(ctx, asked.Letter)
		if err != nil {
			return 0, err
		}
		now, err := st.Forecast(ctx, []store.StoredLetter{letter})
		if err != nil {
			return 0, err
		}
		return 0, asked.Holds(letter, now[0].Prospect)
	})
}

// chosenLetters returns the named letters, or the selected ones oldest first. It reads all before any is changed, so
// that a letter that fails again is not processed twice.
func chosenLetters(ctx context.Context, s *cli.Session, st triage.Letters, which triage.Selection, named []string) (ids [][16]byte, err error) {
	switch selected := which.Consumer != "" || which.Class != "" || which.Topic != "" || which.Cause != "" || which.Holding; {
	case selected == (len(named) > 0):
		return nil, cli.WrongUse("name letters, or select them with --consumer, --class, --topic, --cause or --holding")
	case selected:
		return oldestFirst(ctx, s, st, which, func(store.Forecast) bool { return true })
	case !which.Since.IsZero():
		return nil, cli.WrongUse("--since cannot be combined with letter ids")
	}
	for _, text := range named {
		id, err := letterNamed(text)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// oldestFirst returns the wanted letters of a selection, in the order in which they are redriven.
func oldestFirst(ctx context.Context, s *cli.Session, st triage.Letters, which triage.Selection, wanted func(store.Forecast) bool) (ids [][16]byte, err error) {
	var all []store.Forecast
	err = eachLetter(ctx, s, st, which, allLetters, func(one store.Forecast) {
		if wanted(one) { // without its texts, since there may be a million
			all = append(all, store.Forecast{Letter: store.StoredLetter{ID: one.Letter.ID, FirstAt: one.Letter.FirstAt}, FailedBefore: one.FailedBefore})
		}
	})
	slices.Reverse(all)
	triage.SortForRedrive(all)
	for _, one := range all {
		ids = append(ids, one.Letter.ID)
	}
	return ids, err
}

// lettersView is what became of letters.
type lettersView struct {
	DryRun bool `json:"dry_run"`
	Done   int  `json:"done"`
	Kept   int  `json:"kept_back"`
	// Direct counts those of Done that go through the database, to their own consumer.
	Direct  int             `json:"direct"`
	Gone    int             `json:"gone"`
	Refused []refusedLetter `json:"refused"`
	// Others is what other consumers do with messages that are sent again.
	Others *OthersView `json:"others_of_topic,omitempty"`
}

type refusedLetter struct {
	Letter string `json:"letter"`
	Why    string `json:"why"`
}

// lettersOrder is a command that does something to letters one by one, no faster than --rate. It also prints what
// run has noted in sent.
func lettersOrder[R letterStore](
	command *cobra.Command, done string, sent *redriving,
	ready func(ctx context.Context, s *cli.Session, st R, ids [][16]byte) error,
	run func(ctx context.Context, st R, asked store.LetterOrder, dry bool) (kept time.Duration, err error),
) *cobra.Command {
	var flags letterFlags
	var rate float64
	var limit int
	flags.add(command)
	command.Flags().IntVar(&limit, "limit", 0, "maximum number of letters, oldest first; use 1 to try one (default all)")
	command.Flags().Float64Var(&rate, "rate", 50, "maximum letters per second")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st R, o cli.Order, args []string) error {
		which, err := flags.selection()
		if err != nil {
			return err
		}
		if limit < 1 && command.Flags().Changed("limit") {
			return cli.WrongUse("--limit is less than 1")
		}
		ids, err := chosenLetters(ctx, s, st, which, args)
		if err != nil {
			return err
		}
		ids = ids[:min(len(ids), cmp.Or(limit, allLetters))]
		if !o.Dry {
			if err := ready(ctx, s, st, ids); err != nil {
				return err
			}
		}
		view := lettersView{DryRun: o.Dry, Refused: []refusedLetter{}}
		err = view.each(ctx, s, rate, ids, func(id [16]byte) (time.Duration, error) {
			return run(ctx, st, store.LetterOrder{Letter: id, Who: o.Who, Why: o.Why, Expect: which.Prospect, Until: which.Until}, o.Dry)
		})
		if err != nil {
			return err
		}
		view.Others, view.Direct = sent.othersOfTopics(), sent.direct
		return view.print(s, done, view)
	})
}

// each does something to letters one by one, no faster than rate.
func (v *lettersView) each(ctx context.Context, s *cli.Session, rate float64, ids [][16]byte, run func(id [16]byte) (kept time.Duration, err error)) error {
	if rate <= 0 || rate > 10_000 {
		return cli.WrongUse("--rate is not between 0 and 10000")
	}
	pace := time.NewTicker(time.Duration(float64(time.Second) / rate))
	defer pace.Stop()
	told := time.Now()
	for i, id := range ids {
		if i > 0 && !v.DryRun {
			select {
			case <-pace.C:
			case <-ctx.Done():
			}
		}
		kept, err := run(id)
		if err = v.note(id, kept, err); err != nil {
			return fmt.Errorf("after %d of %s: %w", i, cli.Counted(len(ids), "letter"), err)
		}
		if time.Since(told) >= time.Second {
			told = time.Now()
			s.Note("%d of %d, %d refused", i+1, len(ids), len(v.Refused))
		}
	}
	return nil
}

// note counts the result for a letter. It returns errors that are not specific to the letter.
func (v *lettersView) note(id [16]byte, kept time.Duration, err error) error {
	switch {
	case errors.Is(err, store.ErrNoLetter):
		v.Gone++
	case errors.Is(err, store.ErrClaimTaken), errors.Is(err, store.ErrKeyTaken), errors.Is(err, store.ErrMessage), errors.Is(err, store.ErrChanged):
		v.Refused = append(v.Refused, refusedLetter{letterID(id), strings.Replace(err.Error(), "the store's MaxMessageBytes", "see --max-message-bytes", 1)})
	case err != nil:
		return err
	default:
		v.Done++
		if kept > 0 {
			v.Kept++
		}
	}
	return nil
}

// print prints a summary followed by more. With --json it prints view, which contains v.
func (v *lettersView) print(s *cli.Session, done string, view any, more ...any) error {
	said := fmt.Sprintf("%d %s", v.Done, done)
	if v.DryRun {
		said = fmt.Sprintf("%d would be %s", v.Done, done)
	}
	if v.Kept > 0 {
		said += fmt.Sprintf(", %d of them kept back for up to %v: the broker would drop them as duplicates", v.Kept, store.Resending)
	}
	if v.Direct > 0 {
		said += fmt.Sprintf("; %d through the database to their own consumer only, without a relay", v.Direct)
	}
	if v.Gone > 0 {
		said += "; " + cli.Agreeing(v.Gone, "is gone: another operator has handled it", "are gone: another operator has handled them")
	}
	parts := append([]any{said}, more...)
	if len(v.Refused) > 0 {
		rows := cli.Table{{"REFUSED", "WHY"}}
		for _, one := range v.Refused {
			rows = append(rows, []any{one.Letter, one.Why})
		}
		parts = append(parts, rows)
	}
	if v.Others != nil {
		parts = append(parts, v.Others.parts()...)
	}
	if err := s.Print(view, parts...); err != nil {
		return err
	}
	if len(v.Refused) > 0 {
		return cli.Found("%s refused", cli.Agreeing(len(v.Refused), "letter is", "letters are"))
	}
	return nil
}

// A letter that is published again reaches every consumer of its topic. Their claims show what they will do with it, provided that
// they use the same key as the consumer that dead-lettered it.

// ReaderView is what another consumer of a topic does with the messages that are sent to it again.
type ReaderView struct {
	Topic    string `json:"topic"`
	Consumer string `json:"consumer"`
	// Done counts messages that the consumer has handled or dead-lettered, and will ack. New counts those that it will
	// handle, and Unknown those whose key cannot be recovered from the letter.
	Done    int `json:"has_done"`
	New     int `json:"will_handle"`
	Unknown int `json:"unknown"`
}

// readers tracks the consumers of each topic.
type readers struct {
	store  redriveStore
	of     map[string][]string // consumers by topic, by name
	silent []string            // whose topics are not known
	told   map[[2]string]*ReaderView
	alone  map[string]bool // topics of which no other consumer is known
}

func readersOf(ctx context.Context, st redriveStore) (*readers, error) {
	r := &readers{store: st, of: make(map[string][]string), told: make(map[[2]string]*ReaderView), alone: make(map[string]bool)}
	reports, err := triage.ReportsOf(ctx, st, "", store.ReportsDistinct)
	for _, one := range reports {
		name, settings := one.Consumer.Name, one.Settings
		switch {
		case one.Consumer.Shadow || settings.Front != "messages":
		case settings.Topics == "":
			r.silent = append(r.silent, name)
		default:
			for topic := range strings.Lines(settings.Topics) {
				topic = strings.TrimSuffix(topic, "\n")
				r.of[topic] = append(r.of[topic], name)
			}
		}
	}
	for topic, names := range r.of {
		slices.Sort(names)
		r.of[topic] = slices.Compact(names)
	}
	slices.Sort(r.silent)
	r.silent = slices.Compact(r.silent)
	return r, err
}

// redriving is what one run of a command has sent again.
type redriving struct {
	others *readers // of topics to which letters were sent again; nil before
	// renewed are the intents that were sent as new. A second letter of one would repeat its effect once more.
	renewed map[dedup.ClaimID]bool
	direct  int           // letters that were not published
	kept    time.Duration // the longest that one was kept back
}

// redrive redrives a letter, or checks it in a dry run, and records what other consumers will do with it.
func (r *redriving) redrive(ctx context.Context, st redriveStore, order store.RedriveOrder) (kept time.Duration, err error) {
	letter, err := st.FindLetter(ctx, order.Letter)
	if err != nil {
		return 0, err
	}
	if r.others == nil {
		r.renewed = make(map[dedup.ClaimID]bool)
		if r.others, err = readersOf(ctx, st); err != nil {
			return 0, err
		}
	}
	if r.renewed[letter.ClaimID] {
		return 0, fmt.Errorf("%w: another of its letters is sent as new; drop this one", store.ErrClaimTaken)
	}
	direct, err := goesDirectly(ctx, st, letter, order.Topic)
	if err == nil {
		order.KeptBefore = r.kept
		kept, err = st.Redrive(ctx, order)
		r.kept = max(r.kept, kept)
	}
	if err != nil {
		return 0, err
	}
	if order.AsNew && !letter.ClaimID.IsZero() {
		r.renewed[letter.ClaimID] = true
	}
	if direct {
		r.direct++
	} else {
		r.others.note(ctx, letter, cmp.Or(order.Topic, letter.Topic))
	}
	return kept, nil
}

// othersOfTopics is nil when nothing was sent again.
func (r *redriving) othersOfTopics() *OthersView {
	if r.others == nil || len(r.others.told)+len(r.others.alone) == 0 {
		return nil
	}
	return r.others.view()
}

// note finds out what the others do with a letter that goes to a topic.
func (r *readers) note(ctx context.Context, letter store.StoredLetter, topic string) {
	names := slices.DeleteFunc(slices.Clone(r.of[topic]), func(name string) bool { return name == letter.Consumer.Name })
	if len(names) == 0 {
		r.alone[topic] = true
		return
	}
	key, known := keyOfLetter(letter)
	for _, name := range names {
		view := r.told[[2]string{topic, name}]
		if view == nil {
			view = &ReaderView{Topic: topic, Consumer: name}
			r.told[[2]string{topic, name}] = view
		}
		var done bool
		var err error
		if known {
			done, err = r.hasDone(ctx, name, key)
		}
		switch {
		case !known, err != nil:
			view.Unknown++
		case done:
			view.Done++
		default:
			view.New++
		}
	}
}

func (r *readers) hasDone(ctx context.Context, name string, key dedup.Key) (bool, error) {
	id, err := dedup.NewClaimID(name, key)
	if err != nil {
		return false, err
	}
	if _, err := r.store.FindClaim(ctx, id); !errors.Is(err, store.ErrNoClaim) {
		return err == nil, err
	}
	record, err := r.store.Find(ctx, id, "")
	return record != nil, err
}

// OthersView forecasts what the topics' other consumers will do, from this database's data.
type OthersView struct {
	Readers []ReaderView `json:"readers"`
	// Silent lists consumers that have not reported their topics, and so may also get the messages.
	Silent []string `json:"topics_unknown_of"`
	// Alone are topics of which no other consumer has reported to this database.
	Alone []string `json:"no_other_known_of"`
}

func (r *readers) view() *OthersView {
	view := OthersView{Readers: []ReaderView{}, Silent: append([]string{}, r.silent...), Alone: append([]string{}, slices.Sorted(maps.Keys(r.alone))...)}
	for _, one := range r.told {
		view.Readers = append(view.Readers, *one)
	}
	slices.SortFunc(view.Readers, func(a, b ReaderView) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Consumer, b.Consumer))
	})
	return &view
}

// parts returns the text output.
func (o OthersView) parts() (parts []any) {
	if len(o.Readers) > 0 {
		rows := cli.Table{{"ALSO GOES TO", "TOPIC", "HAS DONE IT", "WILL HANDLE IT", "CAN'T TELL"}}
		for _, one := range o.Readers {
			rows = append(rows, []any{one.Consumer, one.Topic, one.Done, one.New, one.Unknown})
		}
		parts = append(parts, rows, "The table is for consumers of an earlier release, or of another topic named by --to. The others ack these messages without running.",
			"If the letter's consumer was renamed, no consumer runs them: redrive with --to instead.",
			"This assumes the same keys as the consumer that dead-lettered them. A consumer with other keys may handle them as new.")
	}
	for _, topic := range o.Alone {
		parts = append(parts, fmt.Sprintf("No other consumer of topic %s has reported to this database; whether one elsewhere gets them again can't be known.", cli.OrDash(topic)))
	}
	if len(o.Silent) > 0 {
		parts = append(parts, "These may get them, too: it is not known which topics they read: "+strings.Join(o.Silent, ", "))
	}
	return parts
}

// keyOfLetter finds the key that a letter's claim was made of, if it is one value of the message: its id, one of its
// metadata, or a field of its payload in JSON; or source and id of an event.
func keyOfLetter(letter store.StoredLetter) (dedup.Key, bool) {
	at := time.UnixMilli(int64(binary.BigEndian.Uint64(append([]byte{0, 0}, letter.ClaimID[:6]...)))) // of a key with a stable time
	matches := func(key dedup.Key) (dedup.Key, bool) {
		for _, key.At = range []time.Time{{}, at} {
			if id, err := dedup.NewClaimID(letter.Consumer.Name, key); err == nil && id == letter.ClaimID {
				return key, true
			}
		}
		return key, false
	}
	values := append(slices.Collect(maps.Values(letter.Metadata)), letter.MessageID)
	for name, source := range letter.Metadata { // a CloudEvent has source and id, under any prefix
		if prefix, is := strings.CutSuffix(name, "source"); is {
			values = append(values, dedup.JoinParts(source, letter.Metadata[prefix+"id"]))
		}
	}
	var document any
	decoder := json.NewDecoder(bytes.NewReader(letter.Payload))
	decoder.UseNumber()
	_ = decoder.Decode(&document) // a payload that is not JSON has no fields
	for _, value := range scalars(document, values) {
		if key, is := matches(dedup.Key{Scope: dedup.Global, ID: value}); is {
			return key, true
		}
	}
	return dedup.Key{}, false
}

// mostScalars is how many values of a payload are tried.
const mostScalars = 1000

// scalars adds the texts and numbers of a document.
func scalars(document any, to []string) []string {
	switch value := document.(type) {
	case string:
		return append(to, value)
	case json.Number:
		return append(to, value.String())
	case map[string]any:
		if source, is := value["source"].(string); is {
			to = append(to, dedup.JoinParts(source, fmt.Sprint(value["id"])))
		}
		for _, below := range value {
			if len(to) < mostScalars {
				to = scalars(below, to)
			}
		}
	}
	return to
}
