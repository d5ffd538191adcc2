package program_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design/program"
)

// large makes a service with this many consumers, each in a package that has more files.
func large(t testing.TB, consumers, files int) (dir string) {
	t.Helper()
	dir = t.TempDir()
	write := func(name, text string) {
		name = filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
	write("go.mod", "module example.com/large\n")
	var calls, imports strings.Builder
	for i := range consumers {
		fmt.Fprintf(&imports, "\t\"example.com/large/part%d\"\n", i)
		fmt.Fprintf(&calls, "\tpart%d.Add(st, router, from)\n", i)
		write(fmt.Sprintf("part%d/part.go", i), strings.ReplaceAll(part, "#", fmt.Sprint(i)))
		for file := range files {
			write(fmt.Sprintf("part%d/more%d.go", i, file), strings.NewReplacer("#", fmt.Sprint(file), "part@", fmt.Sprint("part", i)).Replace(more))
		}
	}
	write("main.go", "package main\n\nimport (\n"+imports.String()+"\t\"github.com/ThreeDotsLabs/watermill/message\"\n)\n\nfunc main() {\n\trouter := message.NewDefaultRouter(nil)\n"+calls.String()+"}\n")
	return dir
}

const part = `package part#

import (
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/postgres"
)

type rows struct{ table string }

func Add(st *postgres.Store, router *message.Router, from message.Subscriber) {
	once, _ := consumer.New(st, consumer.Config{Name: "consumer#", Key: consumer.Metadata("order_id")})
	kept := rows{"part#"}
	router.AddConsumerHandler("part#", "part#", from, func(msg *message.Message) error { return kept.write(msg) }).AddMiddleware(once.Middleware)
}

func (r rows) write(msg *message.Message) error {
	tx, err := postgres.TxFrom(msg.Context())
	if err != nil {
		return err
	}
	check0(r.table)
	_, err = tx.Exec(msg.Context(), "INSERT INTO "+r.table+" (id) VALUES ($1)", msg.UUID)
	return err
}
`

const more = `package part@

import (
	"errors"
	"strings"
)

func check#(text string) error {
	for _, one := range strings.Fields(text) {
		if len(one) > 100 {
			return errors.New("it is too long: " + one)
		}
		if err := also#(one, len(text)); err != nil {
			return err
		}
	}
	return nil
}

func also#(text string, length int) error {
	switch {
	case length == 0:
		return errors.New("it is empty")
	case strings.HasPrefix(text, "x"):
		return check#(text[1:])
	}
	return nil
}
`

func TestRead_TellsManyConsumersApart(t *testing.T) {
	t.Parallel()
	facts := read(t, large(t, 60, 1)+"/...")
	require.Len(t, facts.Actions, 60)
	for _, one := range facts.Actions {
		require.Equal(t, strings.Replace(one.Name, "consumer", "part", 1), one.Writes[0].Is.Table)
	}
}

func BenchmarkRead(b *testing.B) {
	dir := large(b, 60, 10) + "/..."
	for b.Loop() {
		if _, err := program.Read(dir); err != nil {
			b.Fatal(err)
		}
	}
}
