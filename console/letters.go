package console

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// grouping is the newest letters of a consumer, or of all, by their causes.
type grouping struct {
	Causes []cause
	Sums   []count
	// More says that there are older letters than these.
	More    bool
	letters int64
	// at and pulse come from the snapshot taken before grouping, which may be older than the page's.
	at    time.Time
	pulse string
}

type cause struct {
	triage.Cause
	Shares []triage.Share
	// Types are those of its letters, as far as they are known.
	Types string
}

// letterRow is a letter in a list.
type letterRow struct {
	store.Forecast
	// Type hides that of the forecast, which is not fit to be shown.
	Type string
}

func (l look) rowsOf(letters []store.Forecast) []letterRow {
	rows := make([]letterRow, len(letters))
	for i, one := range letters {
		rows[i] = letterRow{one, l.contracts.TypeOf(one)}
	}
	return rows
}

// countsAge is how old the counts above a list may be. Counting can take ten times as long as the list.
const countsAge = 10 * time.Minute

func (v *visit) grouping(ctx context.Context, consumer string) (grouping, error) {
	l, err := v.look(ctx)
	if err != nil {
		return grouping{}, err
	}
	if _, known := l.consumer(consumer); !known && consumer != "" {
		return grouping{}, errNoConsumer
	}
	key := consumer
	if l.counts[triage.DeadLetters] <= maxAsked { // few enough to regroup on every change
		key = digest(consumer, l.mark)
	}
	return v.groupings.get(ctx, key, func(ctx context.Context) (grouping, error) {
		causes, more, err := triage.Causes(ctx, v.roles, triage.Selection{Consumer: consumer})
		g, sums := grouping{More: more, at: l.Now, pulse: link("pulse", "seen", l.mark)}, make(map[store.Prospect]int)
		for _, one := range causes {
			g.Causes, g.letters = append(g.Causes, cause{one, triage.Shares(one.Forecasts), someOf(l.contracts.TypesOf(one.Forecasts))}), g.letters+int64(len(one.Forecasts))
			for _, forecast := range one.Forecasts {
				sums[forecast.Prospect]++
			}
		}
		for _, prospect := range store.Prospects() {
			if sums[prospect] > 0 {
				g.Sums = append(g.Sums, count{sums[prospect], repair.WordsOf(prospect).Short, signOf(prospect)})
			}
		}
		return g, err
	})
}

// letters is the page of causes.
func (v *visit) letters(ctx context.Context) error {
	consumer, skip := v.form.Get("consumer"), v.form.number("skip")
	if v.form.err != nil {
		return v.form.err
	}
	g, err := v.grouping(ctx, consumer)
	if err != nil {
		return err
	}
	body := struct {
		grouping
		Consumer, Next string
	}{grouping: g, Consumer: consumer}
	body.Causes, body.Next = cut(g.Causes, skip, "letters", "consumer", consumer)
	return v.show(ctx, "letters", page{
		Title: headline(g.letters, "dead letter"), At: g.at, Pulse: g.pulse, Body: body,
		Commands: []string{v.command(flags("dead causes", "consumer", consumer)...)},
	})
}

// cause is the page of one cause, with what can be done about it.
func (v *visit) cause(ctx context.Context) error {
	g, err := v.grouping(ctx, v.form.Get("consumer"))
	if err != nil {
		return err
	}
	at := slices.IndexFunc(g.Causes, func(one cause) bool { return one.ID == v.form.Get("id") })
	if at < 0 {
		return refusal{http.StatusNotFound, "None of the newest " + number(triage.Newest) + " letters has this cause any more."}
	}
	found := g.Causes[at]
	body := struct {
		cause
		Outlooks []outlook
		Rows     []letterRow
		Next     string
		More     bool
	}{cause: found, More: g.More}
	skip := v.form.number("skip")
	if v.form.err != nil {
		return v.form.err
	}
	l, err := v.look(ctx)
	if err != nil {
		return err
	}
	shown, next := cut(found.Forecasts, skip, "cause", "consumer", found.Consumer, "id", found.ID)
	body.Rows, body.Next = l.rowsOf(shown), next
	for _, share := range found.Shares {
		which := found.Selection(share.Prospect)
		one, err := v.outlook(ctx, share, repair.Letters{Selection: which}, map[string]string{
			"consumer": which.Consumer, "cause": which.Cause, "since": exact(which.Since), "until": exact(which.Until),
		})
		if err != nil {
			return err
		}
		body.Outlooks = append(body.Outlooks, one)
	}
	return v.show(ctx, "cause", page{
		Title: found.Text(), At: g.at, Pulse: g.pulse, Body: body,
		Commands: []string{v.command(append([]string{"dead", "list"}, found.Selection("").Flags()...)...)},
	})
}

// list is a page of letters, the newest first.
func (v *visit) list(ctx context.Context) error {
	f := &v.form
	which := store.LetterQuery{Consumer: f.Get("consumer"), Class: dedup.Class(f.Get("class")), Topic: f.Get("topic"), Before: f.instant("before")}
	if f.Has("after") {
		which.BeforeID = f.id("after")
	}
	if f.check("class", which.Class == "" || which.Class.Final()); f.err != nil {
		return f.err
	}
	if f.Has("holding") {
		return v.holding(ctx, which)
	}
	letters, err := v.store.ListLetters(ctx, which, pageSize+1)
	if err != nil {
		return err
	}
	body := struct {
		store.LetterQuery
		Classes []dedup.Class
		Rows    []letterRow
		Next    string
	}{LetterQuery: which, Classes: triage.Classes()}
	filter := []string{"consumer", which.Consumer, "class", string(which.Class), "topic", which.Topic}
	if len(letters) > pageSize {
		letters = letters[:pageSize]
		last := letters[pageSize-1]
		body.Next = link("list", append(filter, "before", exact(last.LastAt), "after", idOf(last.ID))...)
	}
	forecasts, err := v.store.Forecast(ctx, letters)
	if err != nil {
		return err
	}
	l, _, err := v.recentLook(ctx, countsAge)
	if err != nil {
		return err
	}
	body.Rows = l.rowsOf(forecasts)
	command := v.command(flags("dead list", append(filter, "until", f.Get("before"))...)...)
	return v.show(ctx, "list", page{lookAge: countsAge, Title: "Dead letters, the newest first", Commands: []string{command}, Body: body})
}

// holding is the page of the newest letters that hold their keys.
func (v *visit) holding(ctx context.Context, which store.LetterQuery) error {
	selection := triage.Selection{Consumer: which.Consumer, Holding: true}
	found, err := repair.ListLetters{Selection: selection}.Find(ctx, v.roles, pageSize+1)
	if err != nil {
		return err
	}
	l, err := v.look(ctx)
	if err != nil {
		return err
	}
	body := struct {
		Rows []letterRow
		More bool
	}{l.rowsOf(found[:min(len(found), pageSize)]), len(found) > pageSize}
	command := v.command(append(flags("dead list"), selection.Flags()...)...)
	return v.show(ctx, "holding", page{Title: "Dead letters that hold their key", Commands: []string{command}, Body: body})
}

// letter is the page of one letter.
func (v *visit) letter(ctx context.Context) error {
	id := v.form.id("id")
	if v.form.err != nil {
		return v.form.err
	}
	letter, forecasts, err := v.forecastOf(ctx, id)
	if err != nil {
		return err
	}
	l, err := v.look(ctx)
	if err != nil {
		return err
	}
	body := struct {
		store.StoredLetter
		Type    string
		Outlook outlook
		Moments []triage.Moment
		Hidden  *hidden
	}{StoredLetter: forecasts[0].Letter, Type: l.contracts.TypeOfWhole(forecasts[0], letter.Payload)}
	share := triage.Shares(forecasts)[0]
	named := repair.Letters{IDs: [][16]byte{id}, Selection: triage.Selection{Prospect: share.Prospect, Until: body.LastAt}}
	if body.Outlook, err = v.outlook(ctx, share, named, map[string]string{"letter": id.String()}); err != nil {
		return err
	}
	if body.Outlook.Undoing, err = triage.UndoingOf(ctx, v.roles, letter); err != nil {
		return err
	}
	if !letter.ClaimID.IsZero() {
		story, err := triage.StoryOf(ctx, v.roles, letter.ClaimID)
		if err != nil {
			return err
		}
		body.Moments = story.Moments()
	}
	texts := []secret{{"Error", letter.Reason}, {"Payload", readable(letter.Payload, letter.Unreadable)}, {"Message id", letter.MessageID}}
	for _, name := range slices.Sorted(maps.Keys(letter.Metadata)) {
		texts = append(texts, secret{"Metadata " + name, letter.Metadata[name]})
	}
	what := store.Reveal{Consumer: letter.Consumer.Name, ClaimID: letter.ClaimID, Letter: id, Why: "message and error"}
	if body.Hidden, err = v.hide(ctx, "letter", id.String(), v.command("dead", "show", id.String(), "--payload"), what, texts); err != nil {
		return err
	}
	return v.show(ctx, "letter", page{
		Title: triage.CauseOf(letter), Commands: []string{v.command("dead", "show", id.String())}, Body: body,
	})
}

// forecastOf returns a whole letter and its one forecast, or [store.ErrNoLetter].
func (c *Console) forecastOf(ctx context.Context, id [16]byte) (letter store.StoredLetter, one []store.Forecast, err error) {
	if letter, err = c.store.FindLetter(ctx, id); err == nil {
		one, err = c.store.Forecast(ctx, []store.StoredLetter{letter})
	}
	if err == nil && one[0].Prospect == store.Gone {
		err = store.ErrNoLetter
	}
	return letter, one, err
}
