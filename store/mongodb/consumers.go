package mongodb

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

type consumerDoc struct {
	Name       string        `bson:"name"`
	Shadow     bool          `bson:"shadow"`
	Retention  time.Duration `bson:"retention"`
	Since      instant       `bson:"since"`
	Forgotten  instant       `bson:"forgotten"`
	Distrusted instant       `bson:"distrusted"`
}

func consumerID(consumer store.Consumer) m {
	return m{"_id": digest(consumer.Name, fmt.Sprint(consumer.Shadow))}
}

func (d consumerDoc) consumer() rules.Consumer {
	return rules.Consumer{
		Consumer: store.Consumer{Name: d.Name, Shadow: d.Shadow, Retention: d.Retention},
		Since:    d.Since.time(), Forgotten: d.Forgotten.time(), Distrusted: d.Distrusted.time(),
	}
}

// register stores a consumer before its first claim, so that the sweeper knows its longest retention.
func (s *Store) register(ctx context.Context, consumer store.Consumer) error {
	if _, known := s.registered.Load(consumer); known {
		return failed("register consumer", s.ready(ctx))
	}
	return s.do(ctx, "register consumer", func(ctx context.Context) error {
		_, err := s.c.consumers.UpdateOne(ctx, consumerID(consumer), m{
			"$max":         m{"retention": consumer.Retention},
			"$setOnInsert": m{"name": consumer.Name, "shadow": consumer.Shadow, "since": instantOf(s.clock.Now())},
		}, upsert())
		if err == nil {
			s.registered.Store(consumer, true)
		}
		return err
	})
}

func (s *Store) consumers(ctx context.Context) ([]rules.Consumer, error) {
	docs, err := findAll[consumerDoc](ctx, s.c.consumers, m{}, options.Find())
	return rules.Mapped(docs, consumerDoc.consumer), err
}

func (s *Store) findConsumer(ctx context.Context, consumer store.Consumer) (found rules.Consumer, err error) {
	err = s.do(ctx, "read cutoff", func(ctx context.Context) error {
		doc, err := findOne[consumerDoc](ctx, s.c.consumers, consumerID(consumer))
		if doc != nil {
			found = doc.consumer()
		}
		return err
	})
	return found, err
}

// Forgotten returns the time up to which the consumer's claims were deleted; see [store.Forgetting].
func (s *Store) Forgotten(ctx context.Context, consumer store.Consumer) (time.Time, error) {
	found, err := s.findConsumer(ctx, consumer)
	return found.Cutoff(), err
}

// Distrusted returns the time up to which the consumer's claims are distrusted; see [store.Distrusting].
func (s *Store) Distrusted(ctx context.Context, consumer store.Consumer) (time.Time, error) {
	found, err := s.findConsumer(ctx, consumer)
	return found.Distrusted, err
}

// Distrust records that claims may be missing; see [store.Repairs].
func (s *Store) Distrust(ctx context.Context, order store.DistrustOrder) error {
	if err := rules.CheckAuthor("distrust claims", order.Who, order.Why); err != nil {
		return err
	}
	if order.Lost {
		if err := s.register(ctx, store.Consumer{Name: order.Consumer}); err != nil {
			return err
		}
	}
	return s.transact(ctx, "distrust claims", func(ctx context.Context, _ *work) error {
		until := instantOf(rules.Earliest(order.Until, s.clock.Now()).Add(order.For))
		found, err := s.c.consumers.UpdateOne(ctx, consumerID(store.Consumer{Name: order.Consumer}), m{"$max": m{"distrusted": until}})
		if err != nil || found.MatchedCount == 0 {
			return cmp.Or(err, store.ErrNoConsumer)
		}
		return s.note(ctx, trailDoc{About: store.AboutClaim, Consumer: order.Consumer, Verb: store.VerbDistrust, Who: order.Who, Why: order.Why})
	})
}

type reportDoc struct {
	ID        id            `bson:"_id"`
	Consumer  string        `bson:"consumer"`
	Shadow    bool          `bson:"shadow"`
	Retention time.Duration `bson:"retention"`
	Process   id            `bson:"process"`
	At        instant       `bson:"at"`
	Stamp     instant       `bson:"stamp"`
	Clock     instant       `bson:"clock"`
	Progress  instant       `bson:"progress"`
	Slowest   time.Duration `bson:"slowest"`
	// Settings are in JSON, as on Postgres.
	Settings string `bson:"settings"`
	Units    int64  `bson:"units"`
	Unused   int64  `bson:"unused"`
	Retired  bool   `bson:"retired,omitempty"`
}

func reportID(of store.Report) id {
	return digest(of.Consumer.Name, fmt.Sprint(of.Consumer.Shadow, of.Process))
}

func (d reportDoc) report() rules.Report {
	one := rules.Report{Progress: d.Progress.time(), Reported: store.Reported{
		At: d.At.time(), Skew: d.Clock.time().Sub(d.At.time()), Link: store.Link{Units: d.Units, Unused: d.Unused},
		Report: store.Report{
			Process: d.Process, Consumer: store.Consumer{Name: d.Consumer, Shadow: d.Shadow, Retention: d.Retention},
			Stamp: d.Stamp.time(), Clock: d.Clock.time(), Slowest: d.Slowest,
		},
	}}
	_ = json.Unmarshal([]byte(d.Settings), &one.Settings) // they were made from that type
	if d.Retired && one.Settings.Job != nil {
		one.Settings.Job.Retired = true
	} else if d.Retired {
		one.Settings.Retired = true
	}
	return one
}

func (s *Store) lastReport(ctx context.Context, of store.Consumer) (*rules.Report, error) {
	doc, err := findOne[reportDoc](ctx, s.c.reports, m{"consumer": of.Name, "shadow": of.Shadow}, options.FindOne().SetSort(by("-at")))
	if doc == nil {
		return nil, err
	}
	return new(doc.report()), nil
}

func (s *Store) reports(ctx context.Context, filter m) (rules.Reports, error) {
	docs, err := findAll[reportDoc](ctx, s.c.reports, filter, options.Find())
	return rules.Mapped(docs, reportDoc.report), err
}

// ReportConsumer stores a report; see [store.Watched].
func (s *Store) ReportConsumer(ctx context.Context, told store.Report) error {
	settings, err := json.Marshal(told.Settings)
	if err = cmp.Or(rules.CheckReport(told), err); err != nil {
		return err
	}
	if err := s.register(ctx, told.Consumer); err != nil {
		return err
	}
	return s.do(ctx, "report consumer", func(ctx context.Context) error {
		s.wake()
		last, err := s.lastReport(ctx, told.Consumer)
		if err != nil {
			return err
		}
		next, counts := rules.NewReport(told, last, s.clock.Now()), s.usageOf(told.Consumer.Name)
		doc := reportDoc{
			ID: reportID(told), Consumer: told.Consumer.Name, Shadow: told.Consumer.Shadow, Retention: told.Consumer.Retention, Process: told.Process,
			At: instantOf(next.At), Stamp: instantOf(told.Stamp), Clock: instantOf(told.Clock), Progress: instantOf(next.Progress), Slowest: told.Slowest,
			Settings: string(settings), Units: counts.units.Load(), Unused: counts.unused.Load(),
		}
		return only(s.c.reports.ReplaceOne(ctx, m{"_id": doc.ID}, doc, options.Replace().SetUpsert(true)))
	})
}

// Reports returns the latest reports; see [store.Watched].
func (s *Store) Reports(ctx context.Context, limit int) ([]store.Reported, error) {
	if err := rules.CheckLimit("list reports", limit); err != nil {
		return nil, err
	}
	listed, err := s.FindReports(ctx, "", store.ReportsAll)
	return listed[:min(limit, len(listed))], err
}

// FindReports returns a set of reports; see [store.ReportFinder].
func (s *Store) FindReports(ctx context.Context, consumer string, which store.ReportSet) (found []store.Reported, err error) {
	err = s.do(ctx, "read reports", func(ctx context.Context) error {
		all, err := s.reports(ctx, matching(m{"consumer": consumer}))
		if err == nil {
			found, err = all.Find(consumer, which, s.clock.Now())
		}
		return err
	})
	return found, err
}

// RetireJob declares a job out of use; see [store.Retiring].
func (s *Store) RetireJob(ctx context.Context, name, who, why string) error {
	if err := rules.CheckAuthor("retire job", who, why); err != nil {
		return err
	}
	return s.transact(ctx, "retire job", func(ctx context.Context, _ *work) error {
		all, err := s.reports(ctx, m{"consumer": name})
		if err != nil || !slices.ContainsFunc(all, func(one rules.Report) bool { return one.Settings.Job != nil }) {
			return cmp.Or(err, store.ErrNoJob)
		}
		if _, err := s.c.reports.UpdateMany(ctx, m{"consumer": name}, m{"$set": m{"retired": true}}); err != nil {
			return err
		}
		return s.note(ctx, trailDoc{About: store.AboutClaim, Consumer: name, Verb: store.VerbRetire, Who: who, Why: why})
	})
}

// Retriers returns when subscriptions have last tended their deferred messages; see [store.ConsumerRetiring].
func (s *Store) Retriers(ctx context.Context) (all []store.RetrierState, err error) {
	err = s.do(ctx, "list retriers", func(ctx context.Context) error {
		docs, err := findAll[retrierDoc](ctx, s.c.retriers, m{}, options.Find())
		all = rules.Mapped(docs, func(one retrierDoc) store.RetrierState {
			return store.RetrierState{Consumer: one.Consumer, Topic: string(one.Topic), At: one.At.time()}
		})
		return err
	})
	return all, err
}

// droppedAtOnce keeps a transaction far below the server's time limit.
const droppedAtOnce = 100

// RetireConsumer declares a consumer out of use; see [store.ConsumerRetiring]. It drops deferred messages in
// transactions of their own.
func (s *Store) RetireConsumer(ctx context.Context, order store.RetireOrder) error {
	const doing = "retire consumer"
	if err := rules.CheckRetirement(order); err != nil || order.Dry {
		return err
	}
	err := s.transact(ctx, doing, func(ctx context.Context, _ *work) error {
		if _, err := s.c.reports.UpdateMany(ctx, m{"consumer": order.Consumer}, m{"$set": m{"retired": true}}); err != nil {
			return err
		}
		return s.note(ctx, trailDoc{About: store.AboutClaim, Consumer: order.Consumer, Verb: store.VerbRetire, Who: order.Who, Why: order.Why, Detail: text(order.Detail)})
	})
	for more := order.DropDeferred; more && err == nil; {
		err = s.transact(ctx, doing, func(ctx context.Context, w *work) error {
			some, err := findAll[deferredDoc](ctx, s.c.deferred, m{"consumer": order.Consumer, "letter": nil},
				options.Find().SetLimit(droppedAtOnce).SetProjection(m{"_id": 1}))
			more = len(some) == droppedAtOnce
			for i := 0; i < len(some) && err == nil; i++ {
				_, err = dropDeferred(ctx, w, m{"_id": some[i].ID}, store.ErasureOrder{Who: order.Who, Why: order.Why})
			}
			return err
		})
	}
	return err
}
