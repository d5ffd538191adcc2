package doctor

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

// now is the store's clock in facts that are made up.
var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func TestDiagnose_JudgesAtTheLimits(t *testing.T) {
	t.Parallel()
	report := func(at time.Duration, change func(*store.Reported)) store.Reported {
		one := store.Reported{At: now.Add(-at)}
		one.Consumer = store.Consumer{Name: "billing", Retention: 15 * day}
		one.Settings = store.Settings{
			Path: "transactional", Front: "messages", Broker: "kafka", Retention: 15 * day, Horizon: 14 * day, HandlerTimeout: 30 * time.Second,
		}
		change(&one)
		return one
	}
	reports := func(change func(*store.Reported)) Facts {
		return Facts{Reports: []store.Reported{report(0, change)}}
	}
	consumers := func(all ...store.ConsumerState) Facts {
		return Facts{Overview: store.Overview{Consumers: all}}
	}
	server := func(server serverFacts) Facts { return Facts{server: server} }
	leased := func(lease, slowest time.Duration, silent bool) Facts {
		return reports(func(r *store.Reported) {
			r.Settings.Path, r.Settings.Lease, r.Settings.NoHeartbeat, r.Slowest = "leased", lease, silent, slowest
		})
	}
	for name, c := range map[string]struct {
		facts Facts
		rules []string
	}{
		"nothing is known":          {Facts{}, nil},
		"numbers for a long time":   {server(serverFacts{Age: 200_000_000}), nil},
		"half of the numbers":       {server(serverFacts{Age: 1_100_000_000}), []string{"wraparound"}},
		"connections are left":      {Facts{Overview: store.Overview{Connections: 90, MaxConnections: 100}}, nil},
		"connections run out":       {Facts{Overview: store.Overview{Connections: 91, MaxConnections: 100}}, []string{"connections-scarce"}},
		"locks are left":            {server(serverFacts{Locks: 3200, MaxLocks: 6400}), nil},
		"locks run out":             {server(serverFacts{Locks: 3201, MaxLocks: 6400}), []string{"locks-scarce"}},
		"slot of a short pause":     {server(serverFacts{Slots: []replicationSlot{{Name: "replica", Kept: 1 << 30}}}), nil},
		"slot that is forgotten":    {server(serverFacts{Slots: []replicationSlot{{Name: "replica", Kept: 5 << 30}}}), []string{"replication-slot"}},
		"prepared just now":         {server(serverFacts{Prepared: []preparedTransaction{{"7", now.Add(-time.Minute)}}}), nil},
		"prepared and forgotten":    {server(serverFacts{Prepared: []preparedTransaction{{"7", now.Add(-2 * time.Hour)}}}), []string{"prepared-transaction"}},
		"autovacuum of the server":  {server(serverFacts{Settings: map[string]string{"autovacuum": "off"}}), []string{"autovacuum-off"}},
		"pages may be torn":         {server(serverFacts{Settings: map[string]string{"full_page_writes": "off"}}), []string{"not-durable"}},
		"a heartbeat":               {leased(10*time.Second, 20*time.Second, false), nil},
		"no heartbeat, long enough": {leased(31*time.Second, 20*time.Second, true), nil},
		"no heartbeat, too short":   {leased(20*time.Second, 20*time.Second, true), []string{"lease-below-run"}},
		"a timeout that worked":     {leased(time.Minute, 31*time.Second, false), []string{"timeout-near"}},
		"a few runs without writes": {reports(func(r *store.Reported) { r.Link = store.Link{Units: 19, Unused: 19} }), nil},
		"a write through a pool":    {reports(func(r *store.Reported) { r.Link = store.Link{Units: 1, Outside: true} }), []string{"writes-elsewhere"}},
		"one run that wrote":        {reports(func(r *store.Reported) { r.Link = store.Link{Units: 900, Unused: 899} }), nil},
		"a queue that forgets":      {reports(func(r *store.Reported) { r.Settings.Broker, r.Settings.Horizon = "amqp", 0 }), nil},
		"a pooler that works":       {reports(func(r *store.Reported) { r.Link = store.Link{Pooled: true, Prepares: true} }), nil},
		"a pooler that forgets":     {forgetting(reports(func(r *store.Reported) { r.Link = store.Link{Pooled: true, Prepares: true} })), []string{"pooler-prepares"}},
		"and is not asked to know":  {forgetting(reports(func(r *store.Reported) { r.Link = store.Link{Pooled: true} })), nil},
		"and lets no report pass":   {forgetting(Facts{}), []string{"pooler-prepares"}},
		"one process of many": {Facts{Reports: []store.Reported{
			report(0, func(r *store.Reported) { r.Process[0] = 1 }),
			report(time.Minute, func(r *store.Reported) { r.Process[0], r.Settings.Horizon = 2, 20*day }),
			report(2*time.Minute, func(r *store.Reported) { r.Process[0], r.Settings.Horizon = 3, 20*day }),
		}}, []string{"retention-below-horizon"}},
		"two consumers on one pool": {Facts{Reports: []store.Reported{
			report(0, func(r *store.Reported) { r.Settings.Concurrency, r.Link.Connections = 6, 10 }),
			report(0, func(r *store.Reported) { r.Consumer.Name, r.Settings.Concurrency, r.Link.Connections = "mail", 6, 10 }),
		}}, []string{"pool-below-concurrency"}},
		"a pool that fits": {Facts{Reports: []store.Reported{
			report(0, func(r *store.Reported) { r.Settings.Concurrency, r.Link.Connections = 6, 10 }),
			report(0, func(r *store.Reported) { r.Process[0], r.Settings.Concurrency, r.Link.Connections = 1, 6, 10 }),
			report(0, func(r *store.Reported) {
				r.Settings.Path, r.Settings.Concurrency, r.Link.Connections = "leased", 60, 10
			}),
		}}, nil},
		"two consumers that run": {consumers(
			store.ConsumerState{Consumer: store.Consumer{Name: "billing", Retention: 7 * day}, Since: now.Add(-2 * time.Hour), SeenAt: now},
			store.ConsumerState{Consumer: store.Consumer{Name: "billing-eu", Retention: 7 * day}, Since: now.Add(-time.Hour), SeenAt: now},
		), nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.facts.Now, c.facts.Readable = now, true
			var rules []string
			for _, one := range Diagnose(c.facts) {
				rules = append(rules, one.Rule)
			}
			require.Equal(t, c.rules, rules)
		})
	}
}

func TestRules_EachHasATest(t *testing.T) {
	t.Parallel()
	var tests []byte
	files, err := filepath.Glob("*_test.go")
	require.NoError(t, err)
	for _, file := range files {
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		tests = append(tests, content...)
	}
	for _, rule := range checks() {
		require.Contains(t, string(tests), `"`+rule.Rule+`"`)
		require.Regexp(t, regexp.MustCompile(`^[a-z]+(-[a-z]+)*$`), rule.Rule)
	}
}

// forgetting are facts that were gathered through a pooler which forgets statements.
func forgetting(facts Facts) Facts {
	facts.address.ForgetsStatements = true
	return facts
}
