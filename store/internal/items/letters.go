package items

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// letterDoc is a dead letter. It is in the group of its claim.
type letterDoc struct {
	stored
	Group int
	// StoredLetter has no metadata and payload, and a topic and a message ID that may be cut.
	store.StoredLetter
	Content content
}

func (d *letterDoc) key() Key { return Key{Group: d.Group, Name: "l" + hexOf(d.ID)} }

func (d *letterDoc) entries() []Entry {
	return []Entry{
		lettersByConsumer.entry(d, rankOf(d.Consumer.Name), falling(d.LastAt)), lettersByClaim.entry(d, hexOf(d.ClaimID), falling(d.LastAt)),
	}
}

func (d *letterDoc) fields(c *codec) {
	number(c, &d.Group)
	c.id(&d.ID)
	c.consumer(&d.Consumer)
	c.claim(&d.ClaimID)
	text(c, &d.Class)
	c.texts(&d.Reason, &d.Topic, &d.MessageID)
	number(c, &d.Attempts)
	number(c, &d.Seen)
	c.times(&d.FirstAt, &d.LastAt)
	d.Content.fields(c)
}

func (d *letterDoc) head() store.StoredLetter { return d.StoredLetter }

// keepsIntent reports whether it counts in [intent].Letters.
func (d *letterDoc) keepsIntent() bool { return !d.ClaimID.IsZero() && d.Class != dedup.ClassKeyReused }

// letterContent is what may be large.
type letterContent struct {
	Topic, MessageID string
	body
}

func (v *letterContent) fields(c *codec) {
	c.texts(&v.Topic, &v.MessageID)
	v.body.fields(c)
}

// wholeLetter also returns its body as it is stored.
func (s *Store) wholeLetter(ctx context.Context, d *letterDoc) (store.StoredLetter, body, error) {
	letter, whole := d.head(), letterContent{}
	if has, err := s.join(ctx, d.Group, d.Content, whole.fields); !has || err != nil {
		return letter, body{}, cmp.Or(err, store.ErrNoLetter)
	}
	letter.Topic, letter.MessageID = whole.Topic, whole.MessageID
	letter.Metadata, letter.Payload, letter.Unreadable = s.reveal(seal.Letter(d.ID), whole.body)
	return letter, whole.body, nil
}

// letterToJudge returns as much of a letter as [store.Standing.Prospect] needs. Without its content, that is the head.
func (s *Store) letterToJudge(ctx context.Context, d *letterDoc) (store.StoredLetter, error) {
	if !d.ClaimID.IsZero() {
		return d.head(), nil
	}
	letter, _, err := s.wholeLetter(ctx, d)
	if errors.Is(err, store.ErrNoLetter) {
		return d.head(), nil
	}
	return letter, err
}

// Quarantine stores a dead letter without a claim; see [store.Base].
func (s *Store) Quarantine(ctx context.Context, letter store.DeadLetter) error {
	if err := rules.CheckQuarantine(letter); err != nil {
		return err
	}
	if _, err := s.register(ctx, letter.Consumer); err != nil {
		return err
	}
	return s.change(ctx, "quarantine", func(e *edit) error {
		d, err := e.intent(ctx, letter.ClaimID)
		if err != nil {
			return err
		}
		before := d.Letters
		if err = e.storeLetter(ctx, letter, d, false); d.Letters != before {
			e.save(d)
		}
		return err
	})
}

// storeLetter stores a letter once and counts it after that. A letter outlives its release, so it takes the cause of a run
// that has failed again: ran says that one has. The caller saves the intent.
func (e *edit) storeLetter(ctx context.Context, letter store.DeadLetter, of *intent, ran bool) error {
	d := &letterDoc{Group: of.Group, StoredLetter: store.StoredLetter{DeadLetter: letter, ID: letter.ID(), Seen: 1, FirstAt: e.at, LastAt: e.at}}
	again, err := load[letterDoc](ctx, e, d.key())
	if err != nil {
		return err
	}
	if again != nil {
		if again.keepsIntent() && (ran || letter.Class == dedup.ClassIndeterminate && again.Class != letter.Class) {
			again.Class, again.Reason, again.Attempts = letter.Class, rules.Cut(letter.Reason), letter.Attempts
		}
		again.Seen, again.LastAt = again.Seen+1, e.at
		e.put(again)
		return nil
	}
	whole := letterContent{Topic: letter.Topic, MessageID: letter.MessageID}
	if whole.body, err = e.bodyOf(seal.Letter(d.ID), letter.Metadata, letter.Payload, false); err != nil {
		return err
	}
	d.Reason, d.Topic, d.MessageID = rules.Cut(d.Reason), rules.Cut(d.Topic), rules.Cut(d.MessageID)
	d.Content, err = e.split(ctx, d.Group, whole.fields)
	if e.put(d); d.keepsIntent() && d.ClaimID == of.ID {
		of.Letters++
	}
	return err
}

// findLetter asks every group, unless the key is enough.
func (s *Store) findLetter(ctx context.Context, id [16]byte) (*letterDoc, error) {
	keys := []Key{{Name: "l" + hexOf(id)}}
	for group := 1; group < s.config.Groups && !s.anywhere; group++ {
		keys = append(keys, Key{Group: group, Name: keys[0].Name})
	}
	docs, err := decodedAll[letterDoc](s.table.Get(ctx, keys...))
	if err != nil || len(docs) == 0 {
		return nil, cmp.Or(err, store.ErrNoLetter)
	}
	return docs[0], nil
}

// FindLetter returns a dead letter; see [store.Repairs].
func (s *Store) FindLetter(ctx context.Context, id [16]byte) (letter store.StoredLetter, err error) {
	err = s.do(ctx, "find dead letter", func() error {
		d, err := s.findLetter(ctx, id)
		if err == nil {
			letter, _, err = s.wholeLetter(ctx, d)
		}
		return err
	})
	return letter, err
}

// Letters returns dead letters, newest first; see [store.DeadLetters].
func (s *Store) Letters(ctx context.Context, consumer string, limit int) (letters []store.StoredLetter, err error) {
	docs, err := s.listLetters(ctx, store.LetterQuery{Consumer: consumer}, limit)
	for _, d := range docs {
		letter, _, err := s.wholeLetter(ctx, d)
		if err != nil && !errors.Is(err, store.ErrNoLetter) {
			return nil, failed("list dead letters", err)
		}
		if err == nil && d.Consumer.Name == consumer {
			letters = append(letters, letter)
		}
	}
	return letters, err
}

// ListLetters returns dead letters without metadata and payload; see [store.Repairs].
func (s *Store) ListLetters(ctx context.Context, which store.LetterQuery, limit int) ([]store.StoredLetter, error) {
	docs, err := s.listLetters(ctx, which, limit)
	return notNil(rules.Mapped(docs, (*letterDoc).head)), err
}

func (s *Store) listLetters(ctx context.Context, which store.LetterQuery, limit int) (docs []*letterDoc, err error) {
	if err := rules.CheckLimit("list dead letters", limit); err != nil {
		return nil, err
	}
	matches := func(d *letterDoc) bool {
		return isOr(which.Consumer, d.Consumer.Name) && isOr(which.Class, d.Class) && isOr(rules.Cut(which.Topic), d.Topic)
	}
	err = s.do(ctx, "list dead letters", func() (err error) {
		list, ranks := lettersByClaim, []string{hexOf(which.ClaimID)}
		if which.ClaimID.IsZero() {
			list = lettersByConsumer
			ranks, err = s.ranks(ctx, which.Consumer)
		}
		for i := 0; i < len(ranks) && err == nil; i++ {
			span := under(ranks[i])
			if !which.Before.IsZero() {
				span = span.after(list.entry(&letterDoc{StoredLetter: store.StoredLetter{ID: which.BeforeID}}, ranks[i], falling(which.Before)).Text)
			}
			var some []*letterDoc
			some, err = first(ctx, s, list, span, limit, matches)
			docs = append(docs, some...)
		}
		return err
	})
	slices.SortFunc(docs, func(a, b *letterDoc) int { return cmp.Or(b.LastAt.Compare(a.LastAt), bytes.Compare(a.ID[:], b.ID[:])) })
	return cut(docs, limit), err
}

// isOr reports whether a value is the wanted one, or none is wanted.
func isOr[T comparable](wanted, value T) bool {
	var none T
	return wanted == none || wanted == value
}
