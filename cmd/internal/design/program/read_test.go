package program_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/program"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

func TestRead_ProgramsWithConsumersOfOneNameAreToldApart(t *testing.T) {
	t.Parallel()
	names := make(map[string]string)
	for _, one := range read(t, "testdata/twice/...").Actions {
		names[one.Name] = one.Registered
		for _, step := range one.Steps {
			require.Equal(t, "api/billing", step.By)
		}
	}
	require.Equal(t, map[string]string{
		"api/billing": "billing", "worker/billing": "billing", "sale": "",
		"api/letters": "", "worker/letters": "letters", "worker/letters (unprotected)": "",
		"api/parcels": "", "worker/parcels": "", // in packages that one program uses
	}, names)
}

func TestRead_EachFactIsWhereItSays(t *testing.T) {
	t.Parallel()
	checked := 0
	says := func(word string, from []document.Source) {
		for _, one := range from {
			if one.By != document.Program {
				continue
			}
			text, err := os.ReadFile(one.File)
			require.NoError(t, err)
			require.Contains(t, strings.Split(string(text), "\n")[one.Line-1], word, one)
			checked++
		}
	}
	for _, one := range read(t, "testdata/settings/...").Actions {
		says("New", one.Places)
		says("Retention", one.Retention.From)
		says("Timeout", one.Timeout.From)
		says("Lease", one.Lease.From)
		says("Recovery", one.Recovery.From)
		says("Mode", one.Observes.From)
		says("Answers", one.Answers.From)
		says("func", one.Does.From[min(1, len(one.Does.From)):])
		for _, write := range one.Writes {
			says("Exec", write.From)
		}
	}
	require.Greater(t, checked, 15)
}

func TestRead_WhatIsBesideTheHandlers(t *testing.T) {
	t.Parallel()
	facts := read(t, "testdata/settings/...")
	require.Equal(t, "Go, Watermill, PostgreSQL", line("", say(facts.Language), say(facts.Framework), say(facts.Database)))
	require.Equal(t, "sweeper", say(facts.Sweeps))
	require.Equal(t, "jetstream", every(facts.Relays))
	var imports []string
	for _, one := range facts.Imports {
		imports = append(imports, one.Is)
	}
	require.Contains(t, imports, "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka")
	require.NotContains(t, imports, "example.com/settings/billing", "it is the program's own")
	require.Equal(t, []string{"kafka-newest-offset", "kafka-adapter"}, rules(facts.Noted))
	require.Contains(t, facts.Noted[1].Text.String(), "Use consumer/kafka")
	require.Contains(t, facts.Noted[1].Text, document.Span{Text: "consumer/kafka", Style: document.Mono})
	require.Contains(t, facts.Noted[1].Text, document.Span{
		Text: "Switching from watermill-kafka", To: "https://github.com/oncebox/oncebox/blob/main/docs/brokers/kafka.md#switching-from-watermill-kafka",
	})
	require.Equal(t, "testdata/settings/main.go", facts.Noted[1].From[0].File)
}

func rules(findings []design.Finding) (names []string) {
	for _, one := range findings {
		names = append(names, one.Rule)
	}
	return names
}

func TestRead_WhatCannotBeParsedIsAnErrorBesideTheRest(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "broken.go"), []byte("package"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "handle.go"), []byte(`package shop
import "github.com/oncebox/oncebox/consumer"
var bills, _ = consumer.New(nil, consumer.Config{Name: "bills", Key: consumer.Metadata("order_id")})
func unfinished() { bills.`+"Unknown(1, missing)\n}"), 0o600))
	facts, err := program.Read(dir)
	require.ErrorContains(t, err, "broken.go:1")
	require.Len(t, facts.Actions, 1)
	require.Equal(t, "bills", facts.Actions[0].Name)
	require.True(t, facts.Actions[0].Fingerprint.Is, "its payload is compared")

	_, err = program.Read(filepath.Join(dir, "missing"))
	require.ErrorContains(t, err, "missing")
	_, err = program.Read(filepath.Join(dir, "handle.go"))
	require.ErrorContains(t, err, "handle.go is a file: name its folder")
	facts, err = program.Read(t.TempDir())
	require.NoError(t, err)
	require.Empty(t, facts)
}

func TestRead_ASystemIsCalledLikeItsModule(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "worker"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module example.com/book-shop/v2\n"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "worker", "main.go"), []byte("package main\n"), 0o600))
	require.Equal(t, "Book shop", read(t, dir+"/...").System.Is)
	require.False(t, read(t, dir+"/worker").System.Known(), "a part of it")
}

func TestRead_WhatNoProgramUsesProtectsNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	write("go.mod", "module example.com/shop\n")
	write("once/protect.go", `package once
import "github.com/oncebox/oncebox/consumer"
type Protection struct { Bills *consumer.Consumer; Sweeper *consumer.Sweeper }
func Protect() (p Protection, err error) {
	p.Bills, err = consumer.New(nil, bills())
	p.Sweeper, err = consumer.NewSweeper(nil, consumer.SweeperConfig{})
	return p, err
}
func bills() consumer.Config { return consumer.Config{Name: "bills", Key: consumer.Metadata("order_id")} }
`)
	shop := `package main
import ("github.com/ThreeDotsLabs/watermill/message"; "example.com/shop/once")
func main() {
	r, _ := message.NewRouter(message.RouterConfig{}, nil)
	protected, _ := once.Protect()
	r.AddNoPublisherHandler("bills", "orders", nil, bill).AddMiddleware(protected.Bills.Middleware)
}
func bill(*message.Message) error { return nil }
`
	write("main.go", shop)
	facts := read(t, dir+"/...")
	require.Len(t, facts.Actions, 1)
	require.Equal(t, design.Transaction, facts.Actions[0].Guard.Is)
	require.True(t, facts.Sweeps.Known())

	write("main.go", strings.NewReplacer(`; "example.com/shop/once"`, "", "protected, _ := once.Protect()", "", ".AddMiddleware(protected.Bills.Middleware)", "").Replace(shop))
	facts = read(t, dir+"/...")
	require.Len(t, facts.Actions, 1)
	require.Equal(t, design.Nothing, facts.Actions[0].Guard.Is)
	require.False(t, facts.Sweeps.Known())
	require.Empty(t, facts.Noted)
}

func TestRead_WhatAGuardDoesIsProtectedWhoeverAsksForIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(`package main
import (
	"context"; "database/sql"
	"github.com/ThreeDotsLabs/watermill/message"; "github.com/robfig/cron/v3"
	"github.com/oncebox/oncebox/consumer"; "github.com/oncebox/oncebox/dedup"
)
func main() {
	var db *sql.DB
	shares, _ := consumer.New(nil, consumer.Config{Name: "shares", Key: consumer.NoMessages()})
	pay := func(context.Context) error { _, err := db.Exec("INSERT INTO share (id) VALUES (1)"); return err }
	clock, router := cron.New(), &message.Router{}
	clock.AddFunc("@daily", func() { shares.Do(context.Background(), dedup.Key{}, pay) })
	clock.AddFunc("@daily", func() {
		shares.Do(context.Background(), dedup.Key{}, func(context.Context) error { _, err := db.Exec("INSERT INTO share (id) VALUES (2)"); return err })
	})
	router.AddNoPublisherHandler("asked", "shares", nil, func(msg *message.Message) error { _, err := shares.Do(msg.Context(), dedup.Key{}, pay); return err })
	router.AddNoPublisherHandler("both", "shares", nil, func(msg *message.Message) error {
		db.Exec("INSERT INTO visit (id) VALUES (1)")
		_, err := shares.Do(msg.Context(), dedup.Key{}, pay)
		return err
	})
}
`), 0o600))
	actions := make(map[string]string)
	for _, one := range read(t, dir).Actions {
		for _, write := range one.Writes {
			actions[one.Name] += string(one.Guard.Is) + " " + write.Is.Table + " "
		}
	}
	require.Equal(t, map[string]string{"shares": "transaction share transaction share ", "both": "nothing visit "}, actions)
}

func TestRead_AHandlerOfManyMessagesIsProtected(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(`package main
import (
	"context"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/oncebox/oncebox/consumer"; "github.com/oncebox/oncebox/store/postgres"
)
func main() {
	billing, _ := consumer.New(nil, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id")})
	router := &message.Router{}
	router.AddConsumerHandler("bills", "orders", nil, billing.HandleAll(bill))
}
func bill(ctx context.Context, messages []*message.Message) error {
	return postgres.Queue(ctx, "INSERT INTO bill (order_id) VALUES ($1)", "1")
}
`), 0o600))
	actions := read(t, dir).Actions
	require.Len(t, actions, 1)
	require.Equal(t, design.Transaction, actions[0].Guard.Is)
	require.Len(t, actions[0].Writes, 1)
	require.True(t, actions[0].Writes[0].Is.Tx)
}

func TestRead_AVariableMayBeWrappedAroundItself(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(`package main
import ("github.com/ThreeDotsLabs/watermill/message"; "github.com/oncebox/oncebox/consumer"; "example.org/other")
func main() {
	billing, _ := consumer.New(nil, consumer.Config{Name: "billing", Key: consumer.MessageUUID()})
	handler, around, from := bill, billing.Middleware, other.Subscriber()
	handler, around, from = other.Wrap(handler), other.Wrap(around), from.WithRetry()
	message.NewDefaultRouter(nil).AddConsumerHandler("bills", "orders", from, handler).AddMiddleware(around)
}
func bill(*message.Message) error { return nil }
`), 0o600))
	actions := read(t, dir).Actions
	require.Len(t, actions, 1)
	require.Equal(t, design.Transaction, actions[0].Guard.Is)
}

func TestRead_AFindingNamesAConsumerOnlyIfNoOtherIsMadeThere(t *testing.T) {
	t.Parallel()
	for calls, about := range map[string]string{`guard("bills")`: "bills", `guard("bills"); guard("mails")`: ""} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(`package main
import (
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/google/uuid"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)
func guard(name string) {
	consumer.New(nil, consumer.Config{Name: name, Key: consumer.KeyFunc(func(*message.Message) (dedup.Key, error) { return dedup.Key{ID: uuid.NewString()}, nil })})
}
func main() { `+calls+` }`), 0o600))
		facts, err := program.Read(dir)
		require.NoError(t, err)
		require.Equal(t, []string{"varying-key"}, rules(facts.Noted))
		require.Equal(t, about, facts.Noted[0].About, calls)
	}
}
