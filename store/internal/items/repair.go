package items

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// repair is a letter with what is known of its intent.
type repair struct {
	letter *letterDoc
	intent *intent
	known  store.Standing
}

// repairOf reads the cutoff after the intent, which may expire meanwhile.
func (e *edit) repairOf(ctx context.Context, letter [16]byte) (r repair, err error) {
	if r.letter, err = e.findLetter(ctx, letter); err != nil {
		return r, err
	}
	if r.intent, err = e.intent(ctx, r.letter.ClaimID); err != nil {
		return r, err
	}
	r.known = r.intent.standing(e.at)
	r.known.Forgotten, err = e.Forgotten(ctx, r.letter.Consumer)
	return r, err
}

func (r repair) entry(verb string, order store.LetterOrder) store.TrailEntry {
	return store.TrailEntry{
		About: store.AboutLetter, Consumer: r.letter.Consumer.Name, ClaimID: r.letter.ClaimID, Letter: r.letter.ID, Verb: verb, Who: order.Who, Why: order.Why,
	}
}

// removeLetter deletes a letter, saves its intent, and records that.
func (e *edit) removeLetter(r repair, verb string, order store.LetterOrder) {
	e.remove(r.letter)
	e.discard(r.letter.Group, r.letter.Content)
	if r.letter.keepsIntent() {
		r.intent.Letters = max(r.intent.Letters-1, 0)
	}
	e.save(r.intent)
	e.note(r.entry(verb, order))
}

// reissue lets the next delivery of an intent run.
func (e *edit) reissue(ctx context.Context, r repair) (err error) {
	d := r.intent
	d.Claim, d.Marker, d.Attempts = nil, nil, 0
	if d.Record == nil || !d.Record.Status.Terminal() {
		return nil
	}
	if d.Life, err = e.registerFor(ctx, d.Record.Consumer, 0); err != nil {
		return err
	}
	err = d.Record.Reissue(e.at)
	e.setAnswer(d)
	return err
}

// DropLetter removes a letter; see [store.Repairs].
func (s *Store) DropLetter(ctx context.Context, order store.LetterOrder) error {
	if err := rules.CheckAuthor("drop dead letter", order.Who, order.Why); err != nil {
		return err
	}
	return s.change(ctx, "drop dead letter", func(e *edit) error {
		r, err := e.repairOf(ctx, order.Letter)
		if err != nil {
			return err
		}
		letter, err := s.letterToJudge(ctx, r.letter)
		if err != nil {
			return err
		}
		refusal := rules.MayDrop(order, letter, r.known, r.intent.isMarked(e.at))
		e.removeLetter(r, store.VerbDrop, order)
		return refusal
	})
}

// Redrive returns an error that wraps [errors.ErrUnsupported], and says what to do instead; see [store.Releasing].
func (s *Store) Redrive(context.Context, store.RedriveOrder) (kept time.Duration, err error) {
	return 0, fmt.Errorf("redrive: %w: this store has no outbox: run `%s`, send what `%s` prints, and run `%s`",
		errors.ErrUnsupported, s.Command("dead", "release"), s.Command("dead", "show", "--payload"), s.Command("dead", "drop", "LETTER", "--forecast", "done"))
}

// ReleaseLetter lets a letter's intent run with its next delivery; see [store.Releasing].
func (s *Store) ReleaseLetter(ctx context.Context, order store.RedriveOrder) error {
	const doing = "release dead letter"
	if err := order.Validate(); err != nil {
		return failed(doing, err)
	}
	return s.change(ctx, doing, func(e *edit) error {
		r, err := e.repairOf(ctx, order.Letter)
		if err != nil {
			return err
		}
		letter, err := s.letterToJudge(ctx, r.letter)
		if err == nil {
			letter.Unreadable = nil // a release sends nothing
			err = rules.MayRedrive(order, letter, r.known, r.intent.isMarked(e.at))
		}
		if err != nil || order.Dry {
			return err
		}
		err = e.reissue(ctx, r)
		e.save(r.intent)
		e.note(r.entry(map[bool]string{false: store.VerbRelease, true: store.VerbReleaseAsNew}[order.AsNew], order.LetterOrder))
		return err
	})
}

// FindClaim returns a claim of the transactional path; see [store.Repairs].
func (s *Store) FindClaim(ctx context.Context, id dedup.ClaimID) (found store.FoundClaim, err error) {
	err = s.do(ctx, "find claim", func() error {
		d, err := get[intent](ctx, s, s.intentKey(id))
		if d == nil || d.Claim == nil {
			return cmp.Or(err, store.ErrNoClaim)
		}
		found = d.Claim.FoundClaim
		return nil
	})
	return found, err
}

// ForgetClaim removes a claim of the transactional path; see [store.Repairs].
func (s *Store) ForgetClaim(ctx context.Context, order store.ClaimOrder) error {
	if err := rules.CheckAuthor("forget claim", order.Who, order.Why); err != nil {
		return err
	}
	return s.change(ctx, "forget claim", func(e *edit) error {
		d, err := e.intent(ctx, order.ClaimID)
		if err == nil {
			err = rules.MayForget(d.standing(e.at).Claim, d.isMarked(e.at), d.Letters > 0)
		}
		if err != nil {
			return err
		}
		was := d.Claim
		d.Claim, d.Marker, d.Attempts = nil, nil, 0
		e.save(d)
		e.note(store.TrailEntry{About: store.AboutClaim, Consumer: was.Consumer, ClaimID: d.ID, Verb: store.VerbForget, Who: order.Who, Why: order.Why})
		return nil
	})
}

// Standings returns the state of intents; see [store.Forecasting].
func (s *Store) Standings(ctx context.Context, claims []dedup.ClaimID) (standings []store.Standing, err error) {
	if len(claims) > rules.MaxListed {
		return nil, fmt.Errorf("look at intents: %d are more than %d", len(claims), rules.MaxListed)
	}
	err = s.do(ctx, "look at intents", func() error {
		docs, err := decodedAll[intent](s.table.Get(ctx, distinct(rules.Mapped(claims, s.intentKey))...))
		known := make(map[dedup.ClaimID]store.Standing)
		for _, d := range docs {
			known[d.ID] = d.standing(s.now())
		}
		standings = notNil(rules.Mapped(claims, func(id dedup.ClaimID) store.Standing { return known[id] }))
		return err
	})
	return standings, err
}

func distinct(keys []Key) (unique []Key) {
	seen := make(map[Key]bool)
	for _, key := range keys {
		if !seen[key] {
			seen[key], unique = true, append(unique, key)
		}
	}
	return unique
}

// Forecast predicts what the next delivery of each letter's message would do after a release; see [store.Forecasting].
func (s *Store) Forecast(ctx context.Context, letters []store.StoredLetter) ([]store.Forecast, error) {
	return s.forecast(ctx, letters, func(d *letterDoc, forecast *store.Forecast) error {
		forecast.Topic = d.Topic
		return nil
	})
}

// forecast reads the letters after their intents, so one that is redriven meanwhile is gone, and not free to run.
func (s *Store) forecast(ctx context.Context, letters []store.StoredLetter, addWay func(*letterDoc, *store.Forecast) error) ([]store.Forecast, error) {
	standings, err := s.Standings(ctx, rules.Mapped(letters, func(one store.StoredLetter) dedup.ClaimID { return one.ClaimID }))
	if err != nil {
		return nil, err
	}
	docs, err := decodedAll[letterDoc](s.table.Get(ctx, distinct(rules.Mapped(letters, func(one store.StoredLetter) Key {
		return (&letterDoc{Group: s.groupOf(one.ClaimID), StoredLetter: one}).key()
	}))...))
	current := make(map[[16]byte]*letterDoc)
	for _, d := range docs {
		current[d.ID] = d
	}
	forecasts := make([]store.Forecast, len(letters))
	for i := 0; i < len(letters) && err == nil; i++ {
		d, one := current[letters[i].ID], &forecasts[i]
		if *one = (store.Forecast{Letter: letters[i], Prospect: store.Gone}); d == nil {
			continue
		}
		if d.ClaimID != letters[i].ClaimID {
			return nil, fmt.Errorf("forecast: ClaimID: is not that of letter %s", dedup.ClaimID(d.ID))
		}
		var letter store.StoredLetter
		if letter, err = s.letterToJudge(ctx, d); err != nil {
			break
		}
		if standings[i].Forgotten, err = s.Forgotten(ctx, d.Consumer); err == nil {
			one.Letter = d.head()
			one.Prospect, one.Until = standings[i].Prospect(letter)
			err = addWay(d, one)
		}
	}
	return forecasts, failed("forecast", err)
}
