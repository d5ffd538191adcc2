package streams_test

import (
	"bufio"
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/random/rig/release"
)

// makeTopic makes a stream that refuses events while the table refusing has a row.
const makeTopic = `
CREATE TABLE watermill_orders (
  "offset" bigserial, uuid text NOT NULL, created_at timestamptz NOT NULL DEFAULT now(), payload bytea, metadata json,
  transaction_id xid8 NOT NULL DEFAULT pg_current_xact_id(), PRIMARY KEY (transaction_id, "offset")
);
CREATE TABLE refusing ();
CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  IF EXISTS (SELECT FROM public.refusing) THEN RAISE insufficient_privilege; END IF;
  RETURN NEW;
END $$;
CREATE TRIGGER refuse BEFORE INSERT ON watermill_orders FOR EACH ROW WHEN (NEW.payload IS NOT NULL) EXECUTE FUNCTION refuse()`

// bed is a topic with its processes. It has a server of its own, since watermill-sql waits for the transactions of all databases.
type bed struct {
	t        *testing.T
	random   *rand.Rand
	pool     *pgxpool.Pool
	store    *postgres.Store
	judge    *judge
	released string // the binary of the last release
	crew     map[string]*[2]*child.Process

	log, journal *os.File // all processes append to them, so the journal has their deliveries in order
	unjudged     *bufio.Reader
	line         string // the journal's unfinished one
}

func newBed(t *testing.T) *bed {
	ctx, folder := t.Context(), t.TempDir()
	b := &bed{t: t, random: rand.New(rand.NewPCG(extent.Seed(t), 0)), judge: newJudge(), crew: map[string]*[2]*child.Process{reader: {}, relay: {}}}
	b.released = must(child.BuildWith(ctx, must(release.Last(ctx)), folder, "process_test.go"))
	server := must(embedpg.Start(ctx, embedpg.Config{Own: true}))
	t.Cleanup(func() { server.Stop() })
	conn := must(pgx.Connect(ctx, server.DSN))
	defer conn.Close(ctx)
	check(migrations.Up(ctx, conn, migrations.Options{}))
	config := must(pgxpool.ParseConfig(server.DSN))
	config.MaxConns = 20
	b.pool = must(pgxpool.NewWithConfig(ctx, config))
	t.Cleanup(b.pool.Close)
	b.store = must(postgres.New(b.pool, postgres.Config{}))
	b.exec(makeTopic)

	open := func(name string) *os.File {
		file := must(os.OpenFile(filepath.Join(folder, name), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600))
		t.Cleanup(func() { file.Close() })
		return file
	}
	b.log, b.journal, b.unjudged = open("log"), open("journal"), bufio.NewReader(open("journal"))
	t.Cleanup(func() {
		if logged := must(os.ReadFile(b.log.Name())); t.Failed() {
			t.Logf("the processes' log ends with:\n%s", logged[max(0, len(logged)-4000):])
		}
	})
	return b
}

func (b *bed) exec(sql string, args ...any) { must(b.pool.Exec(b.t.Context(), sql, args...)) }

func (b *bed) start(j job) *child.Process {
	j.DSN, j.Seed = b.pool.Config().ConnString(), b.random.Uint64()
	program := os.Args[0]
	if j.Role == lastRelease {
		program = b.released
	}
	command := child.Command(b.t.Context(), program, child.JSON(jobVariable, j))
	command.Stdout, command.Stderr = b.journal, b.log
	must(command.StdinPipe())
	process := must(child.Start(command))
	b.t.Cleanup(func() {
		if process.End(syscall.SIGKILL); command.ProcessState.ExitCode() > 0 {
			b.t.Errorf("a process has crashed: %s, %v", j.Role, command.ProcessState)
		}
	})
	return process
}

// staff starts the readers and relays that are missing.
func (b *bed) staff() {
	for _, role := range []string{reader, relay} {
		for i, one := range b.crew[role] {
			if one == nil || one.Ended() {
				b.crew[role][i] = b.start(job{Role: role})
			}
		}
	}
}

// dismiss kills or stops the processes of a role.
func (b *bed) dismiss(role string) {
	for _, one := range b.crew[role] {
		one.Signal(pick(b.random, syscall.SIGKILL, syscall.SIGTERM))
		await.Receive(b.t, *patience, one.Done(), "a "+role+" does not stop")
	}
}

// hold opens a transaction that the test ends.
func (b *bed) hold(name string) *transaction {
	x := b.begin(b.t.Context(), name, b.random)
	b.t.Cleanup(func() { x.tx.Rollback(context.Background()) })
	return x
}

// hear gives the journal's new lines to the judge.
func (b *bed) hear() {
	for {
		part, err := b.unjudged.ReadString('\n')
		if b.line += part; err != nil {
			return
		}
		if line, whole := strings.CutSuffix(b.line, ".\n"); whole { // a kill can cut a line short
			words := strings.Fields(line)
			require.NoError(b.t, b.judge.handle(words[0], words[1], words[2]))
		}
		b.line = ""
	}
}

// expect waits for the messages that are due. The longer transactions are open, the more is repeated before them after a takeover.
func (b *bed) expect(due func(group, *sent) bool) {
	b.t.Helper()
	await.NoError(b.t, *patience+*openFor*5, 50*time.Millisecond, func() error {
		b.hear()
		return b.judge.missing(due)
	})
}

// catchUp commits a message, and waits until all groups have all that was committed by then.
func (b *bed) catchUp() {
	b.t.Helper()
	ctx, last := b.t.Context(), b.hold("last")
	last.insert(ctx, last.span, 1)
	last.end(ctx, true)
	b.expect(func(_ group, one *sent) bool { return one.committed <= last.committed })
	b.expectNoDoubles()
}

func (b *bed) expectNoDoubles() {
	var doubled int
	check(b.pool.QueryRow(b.t.Context(), `SELECT count(*) - count(DISTINCT uuid) FROM watermill_orders`).Scan(&doubled))
	require.Zero(b.t, doubled, "doubled: events are in the topic twice")
}
