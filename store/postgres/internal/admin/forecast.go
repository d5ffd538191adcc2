package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/flow"
	"github.com/oncebox/oncebox/store/postgres/internal/records"
)

// oneInstant gives all statements of a transaction one snapshot, so that no redrive commits between them.
const oneInstant = `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY`

// forecastLetters reads only the size of a payload, to avoid fetching large ones, unless it holds the metadata too and
// can be decrypted ($2).
const forecastLetters = letterHead + `letter.metadata::text,
       CASE WHEN $2 AND jsonb_typeof(letter.metadata) <> 'object' THEN letter.payload ELSE '' END` + letterTail + letterTimes + `, octet_length(letter.payload)
FROM unnest($1::uuid[]) AS asked` + askedLetter + `
JOIN oncebox.consumer ON consumer.id = letter.consumer`

// findClaims is findClaim for many, each in the table of its day ($2) and beside the ring. Which tables are read
// for a claim is decided before any is, since day is a constant of each. It spells out the view claims, which a service may
// not read: webhooks look up their events with it.
func findClaims() string {
	var ring strings.Builder
	for day := range db.RingDays {
		fmt.Fprintf(&ring, `
    UNION ALL SELECT claim_id, consumer, at, failed, %[1]d FROM oncebox.inbox_day_%[1]d`, day)
	}
	return `
SELECT asked.id, (SELECT name FROM oncebox.consumer WHERE id = claim.consumer), claim.at, claim.failed, claim.day IS NOT NULL,
       EXISTS (SELECT FROM oncebox.inbox_attempt WHERE claim_id = asked.id AND class = 'forestalled' OFFSET 0)
FROM unnest($1::uuid[], $2::integer[]) AS asked (id, day)
CROSS JOIN LATERAL (
  SELECT consumer, at, failed, day
  FROM (
    SELECT claim_id, consumer, at, failed, NULL::integer AS day FROM oncebox.inbox` + ring.String() + `
  ) AS claims
  WHERE claim_id = asked.id AND (day IS NULL OR day = asked.day)
  OFFSET 0
) AS claim`
}

// Forecast predicts what redriving each letter would do; see [store.Forecasting]. On pgx it takes one round trip.
func (s *Store) Forecast(ctx context.Context, letters []store.StoredLetter) ([]store.Forecast, error) {
	ids, claims := make([]dedup.ClaimID, len(letters)), make([]dedup.ClaimID, len(letters))
	for i, one := range letters {
		ids[i], claims[i] = one.ID, one.ClaimID
	}
	var routes flow.Routes
	calls, err := routes.Ask(ctx, s.flow, ids)
	if err != nil {
		return nil, db.Unanswered("forecast", err)
	}
	found := make(map[[16]byte]agedLetter, len(letters))
	var zeros []byte // stand for each payload
	calls = append(calls, db.Call{SQL: s.sql.repair.forecast, Args: []any{db.UUIDArray(ids), s.db.Keys != nil}, Each: func(scan func(...any) error) error {
		var size int
		one, err := s.scanAged(func(into ...any) error { return scan(append(into, &size)...) })
		if one.sealed { // 0 if it is unreadable
			size = len(one.Payload)
		}
		size = min(size, s.db.Largest+1)
		zeros = slices.Grow(zeros, size)
		one.Payload = zeros[:size]
		found[one.ID] = one
		return err
	}})
	standings, err := s.standings(ctx, "forecast", claims, calls...)
	if err != nil {
		return nil, err
	}
	forecasts := make([]store.Forecast, len(letters))
	for i, asked := range letters {
		switch letter, there := found[asked.ID]; {
		case !there:
			forecasts[i] = store.Forecast{Letter: asked, Prospect: store.Gone}
		case letter.ClaimID != asked.ClaimID:
			return nil, fmt.Errorf("forecast: ClaimID: is not that of letter %s", ids[i])
		default:
			forecasts[i] = s.forecast(letter, standings[i], &routes)
		}
	}
	return forecasts, nil
}

func (s *Store) forecast(letter agedLetter, known store.Standing, routes *flow.Routes) store.Forecast {
	known.Forgotten = letter.forgotten
	message, err := s.resent(store.RedriveOrder{}, letter)
	forecast := routes.Forecast(letter.StoredLetter)
	if forecast.Direct {
		err = nil
	}
	forecast.Prospect, forecast.Until = known.Prospect(letter.StoredLetter)
	rules.Foresee(&forecast, letter.StoredLetter, message, err)
	return forecast
}

// Standings returns the current state of intents; see [store.Forecasting]. On pgx it takes one round trip.
func (s *Store) Standings(ctx context.Context, claims []dedup.ClaimID) ([]store.Standing, error) {
	return s.standings(ctx, "look at intents", claims)
}

// standings also runs the calls in more, in the same snapshot.
func (s *Store) standings(ctx context.Context, doing string, ids []dedup.ClaimID, more ...db.Call) ([]store.Standing, error) {
	if len(ids) > db.MaxListed {
		return nil, fmt.Errorf("%s: %d are more than %d", doing, len(ids), db.MaxListed)
	}
	var days db.TextArray
	for _, id := range ids {
		days.Add(fmt.Append(nil, dayOf(id)))
	}
	claims, held, calls := make(map[dedup.ClaimID]*store.FoundClaim), make(map[dedup.ClaimID]*store.HeldRecord), make(map[dedup.ClaimID][]store.MadeCall)
	asked := db.UUIDArray(ids)
	readHeld, readCalls := records.StandingCalls(s.records, asked, held, calls)
	err := s.db.Pipeline(ctx, append([]db.Call{
		{SQL: oneInstant},
		{SQL: WatchSettings, Each: db.SkipRow},
		{SQL: s.sql.repair.claims, Args: []any{asked, days.End()}, Each: func(scan func(...any) error) error {
			var id pgtype.UUID
			var one store.FoundClaim
			err := scan(&id, &one.Consumer, &one.At, &one.Failed, &one.Timed, &one.Undone)
			one.ClaimID, claims[id.Bytes] = id.Bytes, &one
			return err
		}},
		readHeld,
		readCalls,
	}, more...)...)
	if err != nil {
		return nil, db.Unanswered(doing, err)
	}
	standings := make([]store.Standing, len(ids))
	for i, id := range ids {
		standings[i] = store.Standing{Claim: claims[id], Record: held[id], Calls: calls[id]}
	}
	return standings, nil
}
