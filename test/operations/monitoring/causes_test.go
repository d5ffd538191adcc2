package monitoring_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/pgproxy"
)

// services are the programs that Prometheus scrapes.
type services struct {
	// shop handles messages. Its relay and its sweeper run at first.
	shop                 *service
	stopRelay, stopSweep func()
	// sender has a relay whose broker takes what is good.
	sender *service
	// narrow has one connection, and a relay whose broker is away.
	narrow *service
	// restored has a database that seems to have gone back, which would hold the payments and jobs of another.
	restored *service
	// lost reaches its database through a cable.
	lost  *service
	cable func() *pgproxy.Proxy
}

// often is how often most things go wrong.
const often = 200 * time.Millisecond

// start begins what is well.
func (s *services) start() {
	s.stopRelay = s.shop.relay(accept)
	s.stopSweep = s.shop.sweep()
	s.lost.sweep()
	s.sender.sweep()
	s.narrow.sweep()
	s.restored.sweep()
	s.sender.relay(refusePoison)
	orders := s.shop.consumer(s.shop.settings("orders"))
	s.shop.often(often, func(ctx context.Context) { deliver(ctx, orders, news(), "{}", succeed) })
}

// causes are the conditions that alerts are about, by their names. Each begins to hold when it is
// called, and goes on.
func (s *services) causes() map[string]func() {
	shop := s.shop
	return map[string]func(){
		"OnceboxDuplicatesSpike":        func() { shop.sendAgain(); s.sender.takeWebhooks(); s.sender.takeRequests() },
		"OnceboxLockTimeouts":           shop.holdAnIntent,
		"OnceboxKeysReused":             shop.reuseKeys,
		"OnceboxHandlersSlow":           shop.runSlowly,
		"OnceboxKeysFlooded":            shop.flood,
		"OnceboxOrphansReclaimed":       shop.freezeOwners,
		"OnceboxLeasesLost":             func() {}, // the owners that were frozen come back
		"OnceboxDeadLettersGrowing":     shop.giveUp,
		"OnceboxKeysHeldByLetters":      shop.holdAKey,
		"OnceboxDeferredUnretried":      shop.deferForNobody,
		"OnceboxBraking":                shop.brake,
		"OnceboxConsumerBehind":         shop.fallBehind,
		"OnceboxConsumerIdle":           func() { shop.consumer(shop.settings("unsubscribed")) },
		"OnceboxReconciliationsPending": func() {}, // calls that were not made wait for somebody
		"OnceboxProviderWindowOver":     shop.waitTooLong,
		"OnceboxCommitsUnknown":         shop.loseAnswers,
		"OnceboxWouldBlock":             shop.observe,
		"OnceboxOutboxBehind":           shop.send,
		"OnceboxRelayMissing":           s.stopRelay,
		"OnceboxBrokerAway":             func() { s.narrow.relay(away); s.narrow.send() },
		"OnceboxKeysHeldUp":             s.sender.send,
		"OnceboxMessagesDead":           s.sender.sendPoison,
		"OnceboxSagasParked":            shop.strand,
		"OnceboxSagaRunnerMissing":      shop.forsake,
		"OnceboxEffectAfterUndoing":     shop.answerLate,
		"OnceboxSagaAwaitsLetter":       shop.failACommand,
		"OnceboxDatabaseGoneBack":       s.restored.goBack,
		"OnceboxMessagesLost":           shop.loseMessages,
		"OnceboxRetentionNear":          shop.nearRetention,
		"OnceboxJobNotRunning":          shop.failAJob,
		"OnceboxNeedsOperator":          func() {}, // dead letters stay
		"OnceboxStoreDown":              func() { s.cable().GoAway() },
		"OnceboxProcessCutOff":          func() {}, // the process beside it keeps its database
		"OnceboxConsumerDown":           shop.endAConsumer,
		"OnceboxSagaTimeouts":           shop.timeOut,
		"OnceboxStoreRefusing":          shop.writeToAReplica,
		"OnceboxSweeperFailing":         func() {}, // it has lost its database
		"OnceboxCleanupStopped":         s.stopSweep,
		"OnceboxTransactionOpen":        shop.leaveOpen,
		"OnceboxWebhooksRefused":        s.sender.refuseWebhooks,
		"OnceboxPoolExhausted":          s.narrow.crowd,
		"OnceboxSilent": func() {
			for _, one := range []*service{shop, s.sender, s.narrow, s.restored, s.lost} {
				one.close()
			}
		},
	}
}

// sink is a broker.
type sink func(outbox.Page) []error

func (s sink) Publish(_ context.Context, page outbox.Page) []error { return s(page) }

func accept(page outbox.Page) []error { return make([]error, len(page.Messages)) }

func away(page outbox.Page) []error {
	failed := make([]error, len(page.Messages))
	for i := range failed {
		failed[i] = fmt.Errorf("dial: %w", outbox.ErrOutage)
	}
	return failed
}

const poison = "poison"

// refusePoison refuses messages of a topic for good, and so what comes after it under the same key.
func refusePoison(page outbox.Page) []error {
	failed, held := make([]error, len(page.Messages)), make(map[string]bool)
	for i, one := range page.Messages {
		switch {
		case held[one.Key]:
			failed[i] = outbox.ErrNotTried
		case one.Topic == poison:
			failed[i], held[one.Key] = dedup.Permanent(errors.New("message is too large")), true
		}
	}
	return failed
}

func (s *service) relay(to sink) (stop func()) {
	s.t.Helper()
	relay, err := outbox.NewRelay(s.store, to, outbox.RelayConfig{MaxAttempts: 1, OnEvent: s.metrics.Outbox})
	require.NoError(s.t, err)
	return s.run(relay.Run)
}

func (s *service) sweep() (stop func()) {
	s.t.Helper()
	// The store checks the ring of days only every half hour, unless a pass is unfinished. Here an hour is 12 seconds.
	hastenRing := func(ctx context.Context, event consumer.SweepEvent) {
		if s.metrics.Sweeper(ctx, event); event.Part == store.SweepDays && event.Done {
			_, _ = s.db.Pool.Exec(ctx, `UPDATE `+s.db.Schema+`.sweep SET position = 63 WHERE part = 'days'`) // or the alert fires
		}
	}
	sweeper, err := consumer.NewSweeper(s.store, consumer.SweeperConfig{Every: time.Second, OnEvent: hastenRing})
	require.NoError(s.t, err)
	return s.run(sweeper.Run)
}

// send sends a message now and then.
func (s *service) send() { s.append("sent") }

// sendPoison sends what the broker does not take.
func (s *service) sendPoison() { s.append(poison) }

func (s *service) append(topic string) {
	orders := s.consumer(s.settings("orders"))
	s.often(often, func(ctx context.Context) {
		deliver(ctx, orders, news(), "{}", func(ctx context.Context) error {
			return outbox.Append(ctx, s.store, outbox.Message{Topic: topic, Key: "account-7", Payload: []byte("{}")})
		})
	})
}

// failAJob has a job whose runs fail.
func (s *service) failAJob() {
	job, err := jobs.New(s.store, jobs.Config{
		Name: "export", Every: time.Second, Recovery: dedup.Manual, Logger: slog.New(slog.DiscardHandler),
		Do: func(context.Context, time.Time) error { return errors.New("disk is full") },
	})
	require.NoError(s.t, err)
	s.run(job.Run)
}

// answerLate stores the letter of an answer that has come after its step was undone.
func (s *service) answerLate() {
	reason := letter.Step{Saga: "checkout", Name: "charge", Instance: dedup.ClaimID{1}}.Into(letter.ErrAfterUndoing.Error())
	answering := store.Consumer{Name: "answering", Retention: time.Hour}
	require.NoError(s.t, s.store.Quarantine(s.t.Context(), store.DeadLetter{Consumer: answering, Class: dedup.ClassPermanent, Reason: reason}))
}

func (s *service) failACommand() {
	command := address.Address{Instance: dedup.ClaimID{2}, Began: "1", Step: "charge", Generation: 1}.Onto(map[string]string{address.Deadline: time.Now().Add(time.Hour).Format(time.RFC3339)})
	till := store.Consumer{Name: "till", Retention: time.Hour}
	require.NoError(s.t, s.store.Quarantine(s.t.Context(), store.DeadLetter{Consumer: till, Class: dedup.ClassPermanent, Reason: letter.Reason("no tax rate", command, letter.Paired)}))
}

func (s *service) goBack() {
	_, _, err := servicestate.Record[servicestate.Restore](servicestate.NameRestore).Change(s.t.Context(), roles.Of(s.store), func(state *servicestate.Restore) error {
		state.Sign, state.Noticed = "it is a copy, as from a dump", time.Now()
		return nil
	})
	require.NoError(s.t, err)
}

func (s *service) loseMessages() {
	var fact servicestate.Standing
	fact.Enter(servicestate.Look{At: time.Now(), Standing: horizon.Standing{Gap: horizon.Gap{Count: 89}}})
	require.NoError(s.t, servicestate.StandingOf("losing").Save(s.t.Context(), roles.Of(s.store), fact, 0))
}

// endAConsumer has a consumer of a service whose last process has ended six hours ago.
func (s *service) endAConsumer() {
	var signed contract.Contract
	own := signed.Sign(contract.Terms{Topic: "orders", Group: "dunning"})
	own.Pauses = true
	own.See(time.Now().Add(-6 * time.Hour))
	require.NoError(s.t, servicestate.Record[contract.Contract]("dunning").Save(s.t.Context(), roles.Of(s.store), signed, 0))
}

func (s *service) timeOut() {
	counter := servicestate.NewTrafficCounter()
	counter.Of(servicestate.TrafficSaga + "checkout").Add(servicestate.Counts{Handled: 10, Failed: 3})
	stopped, stop := context.WithCancel(s.t.Context())
	stop()
	counter.Keep(stopped, roles.Of(s.store), slog.Default())
}

// nearRetention has a consumer that was stopped four days ago.
func (s *service) nearRetention() {
	var fact servicestate.Standing
	said := horizon.Standing{Unread: new(int64), Backlog: horizon.Backlog{Keeps: 7 * 24 * time.Hour}}
	fact.Enter(servicestate.Look{At: time.Now().Add(-4 * 24 * time.Hour), Standing: said})
	require.NoError(s.t, servicestate.StandingOf("stopped").Save(s.t.Context(), roles.Of(s.store), fact, 0))
}
