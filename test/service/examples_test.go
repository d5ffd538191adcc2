package service_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/faults/surroundings/restoring"
)

// Each subtest types the commands in the console blocks of one section, and compares what they print with the page.
// With ONCEBOX_UPDATE=1, it writes what they print into the page instead.
func TestExamples_PrintWhatTheirPagesShow(t *testing.T) {
	t.Parallel()
	program, remove, err := restoring.BuildCommand(t.Context())
	require.NoError(t, err)
	t.Cleanup(remove)
	for name, one := range map[string]struct {
		page, heading string
		follow        func(*example)
	}{
		"Story":          {"operations.md", "## What happened to order 17?", tellsTheStory},
		"ParkedMessage":  {"operations.md", "## Parked messages", retriesAParkedMessage},
		"DeadLetter":     {"operations.md", "## Dead letters", redrivesADeadLetter},
		"UnknownOutcome": {"operations.md", "## Unknown outcomes", repeatsAnUnknownOutcome},
		"ParkedSaga":     {"operations.md", "## Parked sagas", retriesAParkedSaga},
		"Retiring":       {"operations.md", "## Retiring a consumer", retiresAConsumer},
		"Reconcile":      {"reconcile.md", "# Reconcile", settlesFromAnExport},
		"Restore":        {"restore-details.md", "## An example", restoresABackup},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newExample(t, program, filepath.Join("../../docs", one.page), one.heading)
			one.follow(e)
			require.Len(t, e.typed, len(e.shown), "each command of the section is run")
			if e.updates {
				e.rewrite()
			}
		})
	}
}

var order17 = OrderPlaced{"17", 100}

func tellsTheStory(e *example) {
	s := e.shop()
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	s.start()
	send(s, "orders", order17)
	s.await("billing claimed", 1)
	require.NoError(e.t, s.stop())
	s = e.shop() // paying is added only now, so that the lines of the story always have the same order
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	e.addPaying(s, consumer.SafeToRepeat(time.Hour))
	s.start()
	e.awaitLine("paid 17")

	e.look()
	e.requireBooks(s, map[string]int{"17": 1}, "placed 17 100", "paid 17")
}

func retriesAParkedMessage(e *example) {
	e.exec(`CREATE TABLE public.watermill_orders ("offset" serial PRIMARY KEY, uuid varchar(20) NOT NULL, payload json, metadata json, acked boolean DEFAULT false)`)
	s := e.shop()
	s.start()
	send(s, "orders", order17)
	e.awaitRow(`oncebox.outbox_parked WHERE dead_at IS NOT NULL`)

	e.look()
	e.exec(`ALTER TABLE public.watermill_orders ALTER uuid TYPE text`)
	e.change()
	e.awaitRow(`public.watermill_orders`)
	e.look()
	require.NoError(e.t, s.stop())
	require.Equal(e.t, []string{"17"}, e.column(`SELECT payload->>'order_id' FROM public.watermill_orders`))
}

func redrivesADeadLetter(e *example) {
	var fixed atomic.Bool
	s := e.shop()
	oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
		if !fixed.Load() {
			return dedup.Permanent(errors.New("no tax rate for Norway"))
		}
		return notePlaced(ctx, tx, o)
	})
	s.start()
	send(s, "orders", order17)
	s.await("billing dead", 1)

	e.look()
	e.look()
	e.look()
	require.Empty(e.t, e.book())
	fixed.Store(true)
	e.look()
	e.change()
	e.awaitLine("placed 17 100")
	e.look()
	e.requireBooks(s, nil, "placed 17 100")
	require.Empty(e.t, s.letters("billing"))
}

func repeatsAnUnknownOutcome(e *example) {
	s := e.loseAnswer()
	e.look()
	e.look()
	e.change()
	e.change()
	e.awaitLine("paid 17")
	e.look()
	e.requireBooks(s, map[string]int{"17": 1}, "paid 17")
	require.Empty(e.t, s.letters("paying"))
}

func settlesFromAnExport(e *example) {
	s := e.loseAnswer()
	e.look()
	e.change()
	e.awaitLine("paid 17")
	e.look()
	e.requireBooks(s, map[string]int{"17": 1}, "paid 17")
	require.Empty(e.t, s.letters("paying"))
}

func retriesAParkedSaga(e *example) {
	var fixed atomic.Bool
	s := e.shop()
	checkout := oncebox.AddSaga(s.Service, saga.Definition[purchase]{Name: "checkout", Steps: []saga.Step[purchase]{{
		Name: "reserve",
		Do:   oncebox.Step(s.Service, func(ctx context.Context, tx pgx.Tx, p *purchase) error { return write(ctx, tx, "reserved", p.ID) }),
		Compensate: oncebox.Step(s.Service, func(ctx context.Context, tx pgx.Tx, p *purchase) error {
			if !fixed.Load() {
				return dedup.Permanent(errors.New("the shelf is locked"))
			}
			return write(ctx, tx, "released", p.ID)
		}),
	}, {
		Name: "confirm",
		Do: oncebox.Step(s.Service, func(context.Context, pgx.Tx, *purchase) error {
			return dedup.Permanent(errors.New("the address is unknown"))
		}),
	}}})
	s.start()
	_, err := checkout.Start(e.t.Context(), keyOfPurchase("17"), purchase{ID: "17"})
	require.NoError(e.t, err)
	e.until("it is parked", func() bool {
		found, _ := checkout.Find(e.t.Context(), keyOfPurchase("17"))
		return found.Status == store.SagaCompensationFailed
	})

	e.look()
	e.look()
	fixed.Store(true)
	e.change()
	e.awaitLine("released 17")
	e.look()
	e.requireBooks(s, nil, "reserved 17", "released 17")
}

func retiresAConsumer(e *example) {
	former := e.shop()
	oncebox.Handle(former.Service, "billing", "orders", notePlaced)
	oncebox.Handle(former.Service, "auditing", "orders", func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
		return write(ctx, tx, "audited", o.OrderID)
	})
	former.start()
	send(former, "orders", OrderPlaced{"16", 100})
	former.await("billing claimed", 1)
	former.await("auditing claimed", 1)
	e.awaitRow(`public.watermill_offsets_orders WHERE consumer_group = 'auditing' AND offset_acked > 0`)
	require.NoError(e.t, former.stop())
	s := e.shop()
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	s.start()
	send(s, "orders", order17)
	e.awaitLine("placed 17 100")

	e.look()
	e.change()
	e.requireBooks(s, nil, "placed 16 100", "audited 16", "placed 17 100")
}

func restoresABackup(e *example) {
	apart := tables().(sqlqueue.Broker)
	apart.Pool = pgtest.Migrated(e.t).Pool // the topics are in a database that is not restored
	s := e.startPaying(apart, consumer.SafeToRepeat(time.Hour))
	send(s, "orders", OrderPlaced{"16", 100})
	e.awaitLine("paid 16")
	require.NoError(e.t, s.stop())
	backup := e.backUp()
	s = e.startPaying(apart, consumer.SafeToRepeat(time.Hour))
	send(s, "orders", order17)
	e.awaitLine("paid 17")
	require.NoError(e.t, s.stop())
	e.db = backup

	e.change()
	require.NoError(e.t, e.db.Clock()(e.t.Context(), time.Minute)) // in the first minute, the dry run advises to wait with the export
	s = e.startPaying(apart, consumer.SafeToRepeat(time.Hour))
	s.await("paying dead", 1)
	e.look()
	require.Equal(e.t, []string{"paid 16"}, e.book())
	e.change()
	e.awaitLine("paid 17")
	e.look()
	e.change()
	e.requireBooks(s, map[string]int{"16": 1, "17": 1}, "paid 16", "paid 17")
	require.Empty(e.t, s.letters("paying"))
}

// example is a section of a page, with the database and the provider on which its commands run.
type example struct {
	*bed
	bank                   *fakeprovider.Server
	program, page, heading string
	databaseName, folder   string
	updates                bool
	shown, typed           []exchange
	ids                    map[string]string // the real ID for each of the page
}

// exchange is a command with its output.
type exchange struct{ command, output string }

func newExample(t *testing.T, program, page, heading string) *example {
	t.Helper()
	bank, err := fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{})
	require.NoError(t, err)
	t.Cleanup(bank.Close)
	e := &example{
		bed: &bed{t: t, db: pgtest.Migrated(t)}, bank: bank, program: program, page: page, heading: heading,
		folder: t.TempDir(), updates: os.Getenv("ONCEBOX_UPDATE") == "1", ids: make(map[string]string),
	}
	// The commands of the pages name no schema.
	e.databaseName, e.db.Schema = e.db.Schema, "oncebox"
	e.exec(bookTable + `; ALTER SCHEMA ` + e.databaseName + ` RENAME TO oncebox`)
	e.exec(`UPDATE oncebox.sweep SET done_at = now()`)                                     // the database is a copy of one that may be old
	e.exec(`UPDATE oncebox.outbox_origin SET id = '0198f1a2-7c3e-4d5b-9a60-2f4e8b1c7d39'`) // the pages show keys of one namespace

	pageLock.Lock()
	defer pageLock.Unlock()
	_, section, _ := e.read()
	for _, block := range consoleBlock.FindAllString(section, -1) {
		for _, found := range prompted.FindAllStringSubmatch(block, -1) {
			e.shown = append(e.shown, exchange{found[1], found[2]})
		}
	}
	return e
}

// backUp copies the database. [pgtest.DB.Copy] takes the database's name from Schema.
func (e *example) backUp() *pgtest.DB {
	e.db.Schema = e.databaseName
	backup := e.db.Copy(e.t)
	e.db.Schema, backup.Schema = "oncebox", "oncebox"
	return backup
}

// addPaying adds a consumer that charges each order, and books its payment.
func (e *example) addPaying(s *shop[pgx.Tx], recovery consumer.Recovery) {
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	require.NoError(e.t, err)
	charge := func(ctx context.Context, order OrderPlaced) (int, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, e.bank.URL+"/v1/charges", strings.NewReader("amount=100&metadata[intent]="+order.OrderID))
		if err != nil {
			return 0, err
		}
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		answer, err := transport.RoundTrip(request)
		if err != nil {
			return 0, provider.Mark(ctx, err)
		}
		return answer.StatusCode, answer.Body.Close()
	}
	oncebox.HandleLeased(s.Service, "paying", "orders", recovery, charge, func(ctx context.Context, tx pgx.Tx, order OrderPlaced, _ int) error {
		return write(ctx, tx, "paid", order.OrderID)
	})
}

func (e *example) startPaying(on broker.Broker, recovery consumer.Recovery) *shop[pgx.Tx] {
	s := open(e.bed, e.database(), e.config(on))
	e.addPaying(s, recovery)
	s.start()
	return s
}

// loseAnswer leaves order 17 charged and not booked, with an unknown outcome.
func (e *example) loseAnswer() *shop[pgx.Tx] {
	e.bank.Plan("17", fakeprovider.LoseAnswer)
	s := e.startPaying(tables(), consumer.Manual())
	send(s, "orders", order17)
	s.await("paying dead", 1)
	require.Equal(e.t, map[string]int{"17": 1}, e.bank.Charges())
	require.Empty(e.t, e.book())
	return s
}

func (e *example) awaitLine(line string) {
	e.t.Helper()
	e.until("the book has "+line, func() bool { return slices.Contains(e.book(), line) })
}

func (e *example) awaitRow(from string) {
	e.t.Helper()
	e.until("there is a row in "+from, func() bool { return len(e.column(`SELECT '' FROM `+from)) > 0 })
}

// requireBooks stops the service, so that nothing can be added to the charges and lines that it compares.
func (e *example) requireBooks(s *shop[pgx.Tx], charges map[string]int, lines ...string) {
	e.t.Helper()
	require.NoError(e.t, s.stop())
	require.ElementsMatch(e.t, lines, e.book())
	require.Equal(e.t, fmt.Sprint(charges), fmt.Sprint(e.bank.Charges()))
}

// look repeats the next command, which changes nothing, until it prints what the page shows.
func (e *example) look() {
	e.t.Helper()
	var got exchange
	if e.updates { // there is nothing to compare with, so it takes the output that has stopped changing
		same := 0
		await.True(e.t, patience, 100*time.Millisecond, func() bool {
			now, err := e.run()
			require.NoError(e.t, err)
			if masked(now.output) != masked(got.output) {
				same = 0
			}
			got, same = now, same+1
			return same == 20
		}, "the output of %q keeps changing", e.next().command)
	} else {
		await.NoError(e.t, patience, 100*time.Millisecond, func() (err error) {
			if got, err = e.run(); err != nil {
				return err
			}
			return e.compare(got)
		})
	}
	e.accept(got)
}

// change runs the next command once.
func (e *example) change() {
	e.t.Helper()
	got, err := e.run()
	require.NoError(e.t, err)
	if !e.updates {
		require.NoError(e.t, e.compare(got))
	}
	e.accept(got)
}

func (e *example) next() exchange {
	e.t.Helper()
	require.Less(e.t, len(e.typed), len(e.shown), "the section has too few commands")
	return e.shown[len(e.typed)]
}

// run types the next command into a shell, with the real IDs, and with an export that ends now.
func (e *example) run() (exchange, error) {
	e.t.Helper()
	line := randomID.ReplaceAllStringFunc(e.next().command, func(id string) string {
		require.Contains(e.t, e.ids, id, "no earlier output shows this ID")
		return e.ids[id]
	})
	line = exportEnd.ReplaceAllString(line, "--until "+time.Now().UTC().Format("2006-01-02T15:04:05.000Z"))
	require.NoError(e.t, os.WriteFile(filepath.Join(e.folder, "events.json"), []byte(fakeprovider.StripeEvents(e.bank.Books())), 0o600))
	command := exec.CommandContext(e.t.Context(), "sh", "-c", line)
	command.Dir = e.folder
	command.Env = []string{
		"PATH=" + filepath.Dir(e.program) + string(os.PathListSeparator) + os.Getenv("PATH"),
		"ONCEBOX_POSTGRES_DSN=" + e.db.DSN, "ONCEBOX_OPERATOR=oncall", "TZ=UTC",
	}
	said, err := command.CombinedOutput()
	if err != nil && command.ProcessState.ExitCode() != 3 { // which only says that it has found something
		return exchange{}, fmt.Errorf("%s: %w\n%s", line, err, said)
	}
	return exchange{line, string(said)}, nil
}

func (e *example) compare(got exchange) error {
	want := e.next()
	if masked(got.output) != masked(want.output) {
		return fmt.Errorf("%s: %s\nthe page shows:\n%s\nthe command prints:\n%s", e.page, want.command, want.output, got.output)
	}
	printed := randomID.FindAllString(got.output, -1)
	for i, id := range randomID.FindAllString(want.output, -1) {
		if known, ok := e.ids[id]; ok && known != printed[i] {
			return fmt.Errorf("%s: %s: the page's %s stands for both %s and %s", e.page, want.command, id, known, printed[i])
		}
	}
	return nil
}

// accept learns the real IDs from their places in the output, and moves on to the next command.
func (e *example) accept(got exchange) {
	shown, printed := randomID.FindAllString(e.next().output, -1), randomID.FindAllString(got.output, -1)
	for i := range min(len(shown), len(printed)) {
		if _, ok := e.ids[shown[i]]; !ok {
			e.ids[shown[i]] = printed[i]
		}
	}
	e.typed = append(e.typed, got)
}

var (
	consoleBlock = regexp.MustCompile("(?ms)^```console\n.*?^```$")
	prompted     = regexp.MustCompile("(?m)^\\$ (.+)\n((?:[^$`\n].*\n|`[^`].*\n|\n)*)")
	exportEnd    = regexp.MustCompile(`--until \S+`)

	randomID = regexp.MustCompile(`\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b`)
	moment   = regexp.MustCompile(`\b\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)?Z?`)
	duration = regexp.MustCompile(`\b(\d+(\.\d+)?(ms|s|m|h|d))+\b`)
	number   = regexp.MustCompile(`(?m)^\d+( +dead )`) // of an outbox message, from a sequence that has gaps
	padding  = regexp.MustCompile(` +`)
)

// masked is an output without what differs from run to run.
func masked(output string) string {
	output = randomID.ReplaceAllString(output, "<id>")
	output = moment.ReplaceAllString(output, "<time>")
	output = duration.ReplaceAllString(output, "<duration>")
	output = number.ReplaceAllString(output, "<number>$1")
	return padding.ReplaceAllString(output, " ")
}

// pageLock guards the pages, which several subtests rewrite.
var pageLock sync.Mutex

// read splits the page around the section, which ends at the next heading of the second level.
func (e *example) read() (before, section, after string) {
	text, err := os.ReadFile(e.page)
	require.NoError(e.t, err)
	before, section, found := strings.Cut(string(text), e.heading+"\n")
	require.True(e.t, found, "%s has no heading %q", e.page, e.heading)
	if end := strings.Index(section, "\n## "); end >= 0 {
		section, after = section[:end], section[end:]
	}
	return before + e.heading + "\n", section, after
}

func (e *example) rewrite() {
	pageLock.Lock()
	defer pageLock.Unlock()
	before, section, after := e.read()
	left := e.typed
	section = consoleBlock.ReplaceAllStringFunc(section, func(block string) string {
		return prompted.ReplaceAllStringFunc(block, func(string) string {
			one := left[0]
			left = left[1:]
			return "$ " + one.command + "\n" + one.output
		})
	})
	require.NoError(e.t, os.WriteFile(e.page, []byte(before+section+after), 0o600))
}
