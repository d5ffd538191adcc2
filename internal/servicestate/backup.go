package servicestate

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// A [Backup] says where the consumers stood when a backup was taken. The restored store shows that only until a service starts, so
// it is noted before: when a restore is begun, or suspected. The services then rewind their groups to those places.

// BackupRecord is empty unless a restore is under way or suspected, or has ended before some consumer was rewound.
const BackupRecord Record[Backup] = NameBackup

// Backup is what a restored store shows of its last moments.
//
// Invariant: it is stored in JSON.
type Backup struct {
	// At is the last sign of life in it, or zero if it has none. The backup was taken no earlier.
	At time.Time `json:"at,omitzero"`
	// Sure means that no service has run on the restored store before it was noted: a sign shows that, or an operator has said so.
	Sure bool `json:"sure,omitempty"`
	// For is the Until of the restore for which the places are to be used. It is zero while that is only suspected.
	For    time.Time        `json:"for,omitzero"`
	Places map[string]Place `json:"places,omitempty"`
}

// Place is where a consumer stood.
type Place struct {
	// Topic is empty if it is not known.
	Topic string `json:"topic,omitempty"`
	// To is before all that the consumer had not finished. Once it is Rewound, it is where its group begins if the broker lacks that.
	To      horizon.Position `json:"to,omitzero"`
	Rewound bool             `json:"rewound,omitempty"`
	// Newest is the latest timestamp that the topic had when it was Rewound, or zero. A message with a later one has never run.
	Newest time.Time `json:"newest,omitzero"`
	// Log means that its broker can be rewound.
	Log bool `json:"log,omitempty"`
	// FromOutset means that it had not read yet, so that it goes back to where it was to begin.
	FromOutset bool `json:"from_outset,omitempty"`
	// By is the process that rewinds it, which has Until then.
	By    string    `json:"by,omitempty"`
	Until time.Time `json:"until,omitzero"`
}

const (
	// skew allows for the clocks of the store and the broker.
	skew = 30 * time.Second
	// unsure is how much further a consumer goes back of which only reports tell.
	unsure = 5 * time.Minute
)

// LookAtBackup returns what is to be noted for a restore that begins now. A place or a time that was noted earlier stays, if services have run
// on the restored store since. taken is when an operator says that the backup was taken, or zero.
func LookAtBackup(ctx context.Context, st *roles.Store, taken time.Time) (Backup, error) {
	found, err := readBackup(ctx, st)
	if err != nil {
		return found, err
	}
	state, err := LoadRestore(ctx, st)
	if err != nil {
		return found, err
	}
	noted, _, err := BackupRecord.Read(ctx, st)
	if state.Sign != "" && !noted.At.IsZero() {
		noted.before(taken)
		return noted, err
	}
	switch found.Sure = state.Shows(ctx, st); { // the services have run since
	case state.Open && state.Lost:
		found.before(state.From)
	case state.Sign != "", state.Check.IsOpen():
		found.before(state.Alive)
	}
	if found.before(taken); state.Open && noted.For.Equal(state.Until) {
		found.continues(noted)
		found.before(taken)
	}
	return found, err
}

// continues takes over what an earlier restore has left open.
func (b *Backup) continues(earlier Backup) {
	maps.Copy(b.Places, earlier.unfinished())
	b.At, b.Sure = earlier.At, earlier.Sure
}

func (b Backup) unfinished() map[string]Place {
	places := maps.Clone(b.Places)
	maps.DeleteFunc(places, func(_ string, place Place) bool { return place.Rewound })
	return places
}

// EndBackup forgets all but the places of the services' consumers that were not rewound, and returns their names.
func EndBackup(ctx context.Context, st *roles.Store) (left []string, err error) {
	_, _, err = BackupRecord.Change(ctx, st, func(noted *Backup) error {
		places := noted.unfinished()
		maps.DeleteFunc(places, func(_ string, one Place) bool { return one.Topic == "" || noted.For.IsZero() })
		if left = slices.Sorted(maps.Keys(places)); len(left) > 0 {
			*noted = Backup{For: noted.For, Sure: noted.Sure, Places: places}
		} else {
			*noted = Backup{}
		}
		return nil
	})
	return left, err
}

func readBackup(ctx context.Context, st *roles.Store) (found Backup, err error) {
	found.Places = make(map[string]Place)
	overview, noOverview := st.Watched.Overview(ctx)
	rows, noContracts := ConsumerContracts(ctx, st.Contracts)
	facts, noFacts := LoadStandings(ctx, st)
	if err := errors.Join(noOverview, noContracts, noFacts); err != nil {
		return found, err
	}
	for _, one := range overview.Consumers {
		if !one.SeenAt.IsZero() {
			found.see(one.SeenAt)
			found.goBack(one.Name, one.SeenAt.Add(-max(one.Behind, 0)-unsure))
		}
	}
	for _, row := range rows {
		var signed contract.Contract
		if json.Unmarshal(row.Terms, &signed) == nil { // a start reports a damaged contract
			found.see(signed.Seen())
		}
	}
	for name, fact := range facts {
		reported, isReported := found.Places[name]
		place := Place{Topic: fact.Topic, To: horizon.Position{Within: fact.Mark.Topic, Offsets: fact.Mark.Next}}
		place.Log = fact.Mark.Topic != "" || fact.Unread == nil // a queue is asked only once it is read
		switch found.see(fact.At); {
		case fact.At.IsZero(), isReported && fact.IsOutdatedBy(reported.To.Time.Add(unsure)): // it has run on a router since
			continue
		case fact.Unread == nil && isReported:
			place.To = reported.To
		case fact.Unread == nil:
			place.To, place.FromOutset = horizon.Position{}, true
		case !fact.Finished.IsZero():
			place.To.Time = fact.Finished.Add(-skew)
		default:
			place.To.Time = reported.To.Time
		}
		found.Places[name] = place
	}
	return found, nil
}

func (b *Backup) see(at time.Time) {
	if at.After(b.At) {
		b.At = at.UTC()
	}
}

// goBack moves the place of a consumer to a time, unless it is earlier.
func (b *Backup) goBack(consumer string, to time.Time) {
	if place, has := b.Places[consumer]; !has || to.Before(place.To.Time) {
		b.Places[consumer] = Place{To: horizon.Position{Time: to.UTC()}}
	}
}

// before corrects a backup that was taken at an earlier time than it shows, as when services have run on it unnoticed.
func (b *Backup) before(at time.Time) {
	if b.Sure = b.Sure || !at.IsZero(); at.IsZero() || !b.At.IsZero() && !at.Before(b.At) {
		return
	}
	b.At = at.UTC()
	for name := range b.Places {
		b.goBack(name, at.Add(-unsure))
	}
}

// SaveBackup replaces what is noted.
func SaveBackup(ctx context.Context, st *roles.Store, b Backup) error {
	_, _, err := BackupRecord.Change(ctx, st, func(noted *Backup) error { *noted = b.fitted(); return nil })
	return err
}

// fitted leaves only the times if the offsets are too many for a record.
func (b Backup) fitted() Backup {
	if encoded, _ := json.Marshal(b); len(encoded) > store.MaxContractBytes/2 { // it always encodes
		b.Places = maps.Clone(b.Places)
		for name, one := range b.Places {
			one.To = horizon.Position{Time: one.To.Time}
			b.Places[name] = one
		}
	}
	return b
}

// SuspectBackup notes the places, unless that has been done. Call it when there is a sign of a restore, before the process gives one of life.
func SuspectBackup(ctx context.Context, st *roles.Store) error {
	if st.Watched == nil {
		return nil
	}
	_, _, err := BackupRecord.Change(ctx, st, func(noted *Backup) error {
		if !noted.At.IsZero() && noted.For.IsZero() {
			return nil
		}
		found, err := readBackup(ctx, st)
		if !noted.At.IsZero() { // the backup was taken during a restore
			found.continues(*noted)
		}
		*noted = found.fitted()
		noted.Sure = true
		return err
	})
	return err
}
