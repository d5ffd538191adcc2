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
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/test/faults/surroundings/restoring"
)

// Receipted has a key that its handler makes.
type Receipted struct {
	ReceiptID string `json:"receipt_id" once:"key"`
	OrderID   string `json:"order_id" once:"same"`
}

// operator types the commands of docs/restore.md.
type operator struct {
	*bed
	program string
	bank    *fakeprovider.Server
	left    []string
}

// typeIn returns what a command prints. Exit status 3 only says that it has found something.
func (o *operator) typeIn(line string) string {
	o.t.Helper()
	until, export := time.Now().UTC().Format(time.RFC3339Nano), filepath.Join(o.t.TempDir(), "events.json")
	require.NoError(o.t, os.WriteFile(export, []byte(fakeprovider.StripeEvents(o.bank.Books())), 0o600))
	line = strings.NewReplacer("events.json", export, "2026-01-02T09:00:00Z", until).Replace(line)
	command := exec.CommandContext(o.t.Context(), o.program, append(strings.Fields(line)[1:], "--schema", o.db.Schema)...)
	command.Env = append(os.Environ(), "ONCEBOX_POSTGRES_DSN="+o.db.DSN)
	said, err := command.CombinedOutput()
	if command.ProcessState.ExitCode() != 3 {
		require.NoError(o.t, err, "%s\n%s", line, said)
	}
	return string(said)
}

// next returns the next command of the page.
func (o *operator) next() (line string) {
	line, o.left = o.left[0], o.left[1:]
	return line
}

func (o *operator) awaitAdvice(look, advice string) {
	o.t.Helper()
	o.until(advice, func() bool { return strings.Contains(o.typeIn(look), advice) })
}

func TestRestore_ByItsPageChargesAndBooksEachOrderOnce(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/restore.md")
	require.NoError(t, err)
	require.LessOrEqual(t, len(strings.Fields(string(page))), 900, "it fits two screens")
	var commands []string
	for _, found := range regexp.MustCompile(`(?m)^ +(oncebox [^#\n]+)`).FindAllStringSubmatch(string(page), -1) {
		commands = append(commands, found[1])
	}
	program, remove, err := restoring.BuildCommand(t.Context())
	require.NoError(t, err)
	t.Cleanup(remove)
	for _, name := range []string{"NATS", "Postgres"} {
		t.Run(name, func(t *testing.T) {
			neighbour, on := setup(t), brokers[name](t)
			if name == "Postgres" { // in a database that is not restored
				apart := tables().(sqlqueue.Broker)
				apart.Pool = neighbour.db.Pool
				on = apart
			}
			bank, err := fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{})
			require.NoError(t, err)
			t.Cleanup(bank.Close)
			followsThePage(&operator{bed: &bed{t: t, db: pgtest.Migrated(t)}, program: program, bank: bank, left: commands}, neighbour, on)
		})
	}
}

func followsThePage(o *operator, neighbour *bed, on broker.Broker) {
	t, orders, receipts := o.t, own("orders"), own("receipts")
	mail := open(neighbour, neighbour.database(), neighbour.config(on))
	oncebox.Handle(mail.Service, own("mailing"), receipts, func(ctx context.Context, tx pgx.Tx, r Receipted) error { return write(ctx, tx, "paid", r.OrderID) })
	mail.start()
	isBooked := func(b *bed, count int) {
		t.Helper()
		o.until(fmt.Sprint(count, " are booked"), func() bool { return len(b.book()) >= count })
	}

	o.exec(bookTable)
	s := o.startPaying(on, orders, receipts)
	send(mail, orders, OrderPlaced{"o1", 100})
	isBooked(neighbour, 1)
	require.NoError(t, s.stop())
	backup := o.db.Copy(t)
	s = o.startPaying(on, orders, receipts)
	send(mail, orders, OrderPlaced{"o2", 100}, OrderPlaced{"o3", 100})
	isBooked(neighbour, 3)
	require.NoError(t, s.stop())
	send(mail, orders, OrderPlaced{"o4", 100})
	o.db = backup

	require.Contains(t, o.typeIn(o.next()), "pause it before you start the services")
	s = o.startPaying(on, orders, receipts)
	look := o.next()
	s.await("paying dead", 3)
	o.awaitAdvice(look, "oncebox reconcile --provider NAME --finish")
	require.Equal(t, []string{"paid o1"}, o.book())
	o.typeIn(o.next())
	isBooked(o.bed, 4)
	o.awaitAdvice(look, "so end it")
	for len(o.left) > 0 {
		o.typeIn(o.next())
	}
	require.NoError(t, s.stop())

	send(mail, receipts, Receipted{"last", "o5"})
	o.until("the mail is through", func() bool {
		return slices.Contains(neighbour.book(), "paid o4") && slices.Contains(neighbour.book(), "paid o5")
	})
	require.ElementsMatch(t, []string{"paid o1", "paid o2", "paid o3", "paid o4"}, o.book())
	require.ElementsMatch(t, append(o.book(), "paid o5"), neighbour.book())
	require.Equal(t, map[string]int{"o1": 1, "o2": 1, "o3": 1, "o4": 1}, o.bank.Charges())
	require.Empty(t, s.letters("paying"))
}

// startPaying starts a service that charges each order, and sends its receipt.
func (o *operator) startPaying(on broker.Broker, orders, receipts string) *shop[pgx.Tx] {
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	require.NoError(o.t, err)
	s := open(o.bed, o.database(), o.config(on))
	charge := func(ctx context.Context, order OrderPlaced) (int, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, o.bank.URL+"/v1/charges", strings.NewReader("amount=100&metadata[intent]="+order.OrderID))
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
	book := func(ctx context.Context, tx pgx.Tx, order OrderPlaced, _ int) error {
		id, err := oncebox.StableID(ctx, "receipt")
		// Another message ID keeps NATS from dropping the copy, as it would not after two minutes.
		anew := func(m *outbox.Message) { m.ID = own("receipt") }
		return errors.Join(err, write(ctx, tx, "paid", order.OrderID), oncebox.Publish(ctx, receipts, Receipted{id, order.OrderID}, anew))
	}
	oncebox.HandleLeased(s.Service, "paying", orders, consumer.SafeToRepeat(time.Hour), charge, book)
	s.start()
	return s
}
