package doctor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

func TestDoctor_FindsWhatServicesReport(t *testing.T) {
	t.Parallel()
	for rule, change := range map[string]func(*store.Report){
		"retention-below-horizon": func(r *store.Report) { r.Settings.Retention = 14 * day },
		"retention-below-sender": func(r *store.Report) {
			r.Consumer.Name, r.Settings.Broker, r.Settings.Horizon = "stripe-events", "amqp", 0
		},
		"retention-endless": func(r *store.Report) { r.Settings.Retention = 3000 * day },
		"lease-below-run": func(r *store.Report) {
			r.Settings.Path, r.Settings.NoHeartbeat, r.Settings.Lease = "leased", true, 10*time.Second
			r.Slowest = 11 * time.Second
		},
		"timeout-ignored":        func(r *store.Report) { r.Slowest = time.Minute },
		"timeout-near":           func(r *store.Report) { r.Slowest = 28 * time.Second },
		"pool-below-concurrency": func(r *store.Report) { r.Settings.Concurrency = 17 }, // pgtest's pool has 16
		"clock-skew":             func(r *store.Report) { r.Clock = r.Clock.Add(-time.Minute) },
		"consumer-behind":        func(r *store.Report) { r.Stamp = r.Stamp.Add(-8 * day) },
		"answers-in-clear": func(r *store.Report) {
			r.Settings.Path, r.Settings.Front, r.Settings.Answers = "leased", "http", "full"
		},
	} {
		t.Run(rule, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			var name string
			b.report("billing", func(r *store.Report) {
				change(r)
				name = r.Consumer.Name
			})
			b.finds(rule, name)
		})
	}
}

// PgBouncer knows prepared statements; test/faults/failover has one that does not.
func TestDoctor_APoolerIsNoFindingByItself(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.report("billing", nil)
	b.exec(`UPDATE ` + b.table("report") + ` SET link = link || '{"pooled": true, "prepares": true}'`) // as a pooler makes it
	require.Empty(t, b.ownFindings())
}

func TestDoctor_FindsAConsumerThatWasRenamed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.report("billing", nil)
	b.later(time.Hour)
	b.report("billing-v2", nil)
	b.report("mail", nil)
	b.finds("consumer-renamed", "billing-v2")
}

func TestDoctor_FindsAConsumerThatOnlyObserves(t *testing.T) {
	t.Parallel()
	b := setup(t)
	observes := func(r *store.Report) { r.Consumer.Shadow = true }
	b.report("billing", observes)
	b.later(31 * day)
	b.sweep()
	b.report("billing", observes)
	b.finds("observing-for-long", "billing")
}

func TestDoctor_SettingsOfProcessesThatHaveEndedDoNotCount(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.report("billing", func(r *store.Report) { r.Process, r.Settings.Horizon = [16]byte{2}, 0 })
	b.later(10 * time.Minute)
	b.report("billing", nil)
	require.Empty(t, b.ownFindings())
}

func TestDoctor_ConsumerOfRequestsMayRest(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.report("api", func(r *store.Report) { r.Settings.Front = "http" })
	b.later(8 * day)
	b.sweep()
	require.Empty(t, b.ownFindings())
}

func TestDoctor_FindsAConsumerThatGetsNoMessages(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.report("billing", nil)
	b.later(8 * day)
	b.sweep()
	b.finds("consumer-behind", "billing")
}
