package hygiene_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// found are things that the shop has left in its database, as commands name them.
type found struct {
	billed     dedup.Key // of an intent that was handled
	letter     string
	holding    dedup.ClaimID // the claim of a letter that holds its key
	parked     string
	paid       store.RecordState // with a call to a provider
	unresolved []store.RecordState
	saga       string
	sold       dedup.Key
}

// line is a command with what is on its standard input. Words are separated by spaces.
type line struct{ words, in string }

// lines are all commands, in an order in which each finds what it needs.
func (f found) lines(export string) []line {
	id := func(n int) string { return f.unresolved[n].ClaimID.String() }
	version := func(n int) string {
		return fmt.Sprint(" --expect-version ", f.unresolved[n].Record.LockVersion, " --why asked")
	}
	of := " --consumer billing --scope " + f.billed.Scope
	return []line{
		{"version", ""}, {"stuck", ""}, {"doctor", ""}, {"top --once --every 100ms", ""}, {"migrate status", ""}, {"migrate up", ""}, {"migrate print", ""}, {"migrate grants --role billing", ""},
		{"keys id" + of, f.billed.ID}, {"keys assess", f.billed.ID + "\norder-1"}, {"keys vet", f.billed.ID + "\ncreated_at"},
		{"story", f.billed.ID}, {"story --scope " + f.billed.Scope, f.billed.ID}, {"story --scope " + f.sold.Scope, f.sold.ID}, {"deferred list", ""}, {"jobs list", ""},
		{"claims show" + of, f.billed.ID}, {"claims forget --dry-run" + of, f.billed.ID}, {"claims forget --why again" + of, f.billed.ID},
		{"claims distrust --dry-run --consumer billing", ""}, {"restore begin --dry-run", ""}, {"restore end --dry-run", ""},
		{"dead causes", ""}, {"dead book --dry-run", ""}, {"story " + f.paid.ClaimID.String(), ""}, {"records repeat --dry-run " + id(0) + version(0), ""},
		{"resend --dry-run", ""}, {"dead list --reasons", ""}, {"dead show " + f.letter, ""}, {"dead redrive --dry-run --consumer billing", ""},
		{"dead redrive --anyway --why mended --consumer billing", ""}, {"dead drop --why old --consumer payments", ""},
		{"dead list --holding", ""}, {"story " + f.holding.String(), ""}, {"dead redrive --holding --why mended", ""},
		{"outbox status", ""}, {"outbox parked", ""}, {"outbox edit-header --why wrong --set session=" + f.billed.ID + " " + f.parked, ""},
		{"outbox retry --why mended " + f.parked, ""}, {"outbox skip --why old --dead", ""}, {"outbox drop --why old --dead", ""}, {"outbox audit", ""}, {"trail", ""},
		{"outbox reset --dry-run", ""}, {"relay --dry-run --nats nats://broker", ""},
		{"resend --anyway --why mended", ""},
		{"records list", ""}, {"records list --status completed", ""}, {"records list --status failed", ""}, {"records show " + f.paid.ClaimID.String(), ""},
		{"reconcile --provider stripe --export " + export, ""}, {"reconcile --apply --why night --provider stripe --export " + export, ""},
		{"records complete " + id(0) + version(0), ""}, {"records fail " + id(1) + version(1), ""}, {"records release " + id(2) + version(2), ""},
		{"saga list checkout --reasons", ""}, {"saga show " + f.saga, ""}, {"saga show --saga checkout --scope " + f.sold.Scope, f.sold.ID},
		{"saga retry --why mended " + f.saga, ""}, {"saga turn-back --why wrong " + f.saga, ""}, {"saga mark-done --why done " + f.saga, ""},
		{"deferred retry --why mended --consumer shipping", ""}, {"jobs retire --why gone billing", ""}, {"jobs run --why now billing", ""},
		{"consumers --deployments", ""}, {"consumers pause --why wrong billing", ""}, {"consumers resume --why mended billing", ""},
		{"consumers acknowledge --why resent billing", ""}, {"consumers retire --why gone billing", ""},
		{"versions list", ""}, {"versions reset --why moved --all --consumer shipping", ""},
		{"erase --dry-run", f.sold.ID + "\n" + f.billed.Scope}, {"erase --drop --why " + f.sold.ID, f.sold.ID + "\n" + f.billed.Scope},
		{"sweep --dry-run", ""}, {"sweep", ""}, {"sweep status", ""}, {"bench --intents 10", ""},
		{"design --allow-unmet --layout single --out " + filepath.Join(filepath.Dir(export), "design.html"), ""},
	}
}

// revealing is a command that shows secrets of these kinds, since it is asked for them. docs/security.md
// has the same.
type revealing struct {
	words, of string
	kinds     []string
}

func (f found) revealing() []revealing {
	return []revealing{
		{"keys flooding", "", []string{"scope"}},
		{"dead show --payload", f.letter, []string{"header", "key", "payload", "scope"}},
		{"records show --provider-keys", f.paid.ClaimID.String(), []string{"provider key"}},
		{"saga show --data", f.saga, []string{"saga's data"}},
		{"keyset rotate", "", []string{"keyset"}},
		{"keyset new", "", nil}, // whose keys nobody has known before
	}
}

// find looks for what the other parts of the test have left.
func (s *shop) find(t *testing.T) found {
	t.Helper()
	f := found{billed: s.billed, sold: s.sold}
	letters, err := s.store.ListLetters(t.Context(), store.LetterQuery{Consumer: "billing", Class: dedup.ClassExhausted}, 1)
	require.NoError(t, err)
	f.letter = dedup.ClaimID(letters[0].ID).String()
	letters, err = s.store.ListLetters(t.Context(), store.LetterQuery{Consumer: "shipping"}, 1)
	require.NoError(t, err)
	f.holding = letters[0].ClaimID
	parked, err := s.store.ListParked(t.Context(), 0, 1, true)
	require.NoError(t, err)
	f.parked = fmt.Sprint(parked[0].Number)
	paid, err := s.store.ListRecords(t.Context(), store.RecordQuery{Consumer: "payments", Which: store.ChooseCompleted}, 1)
	require.NoError(t, err)
	f.paid = paid[0]
	f.unresolved, err = s.store.ListRecords(t.Context(), store.RecordQuery{Which: store.ChooseUnresolved}, 3)
	require.NoError(t, err)
	sagas, err := s.store.ListSagas(t.Context(), "checkout", store.SagasParked, 0, 1)
	require.NoError(t, err)
	f.saga = sagas[0].ID.String()
	return f
}

// command runs all commands, as they are meant to be used and with secrets in wrong places.
func (s *shop) command(t *testing.T) {
	p, in := s.program(t), s.find(t)
	promised, err := os.ReadFile("../../../docs/security.md")
	require.NoError(t, err)
	var ran strings.Builder
	p.browse(t)
	ran.WriteString("console \n")
	for _, one := range in.revealing() {
		status, printed := p.run(t, "", p.args(one.words+" "+one.of)...)
		require.Zero(t, status, printed)
		require.Equal(t, one.kinds, s.Kinds(printed), one.words)
		require.Contains(t, string(promised), "| `oncebox "+one.words+"` |")
		ran.WriteString(one.words + " \n")
	}
	export := filepath.Join(t.TempDir(), "export.csv")
	require.NoError(t, os.WriteFile(export, []byte("idempotency_key,object,took_effect\n"+in.paid.Calls[0].Key+",ch_1,true\n"+s.Secret("provider key")+",ch_2,true\n"), 0o600))
	for _, one := range in.lines(export) {
		ran.WriteString(one.words + " \n")
		for _, args := range [][]string{p.args(one.words), append(p.args(one.words), "--json")} {
			if args[len(args)-1] == "--json" && !reading.MatchString(one.words) {
				continue
			}
			status, printed := p.run(t, one.in, args...)
			require.Contains(t, []int{0, 1, 3}, status, "%s: %s", one.words, printed)
			s.Hear("oncebox "+one.words, printed)
		}
	}
	written, err := os.ReadFile(filepath.Join(filepath.Dir(export), "design.html"))
	require.NoError(t, err)
	s.Hear("the design document", string(written))
	paths := p.commands(t)
	for i, path := range paths {
		group := i+1 < len(paths) && len(paths[i+1]) > len(path)
		require.True(t, group || strings.Contains("\n"+ran.String(), "\n"+strings.Join(path, " ")+" "), "no line runs %v", path)
	}
	s.mistype(t, p, paths)
}

// reading are lines that can be run twice.
var reading = regexp.MustCompile(`list|show|status|--dry-run|stuck|doctor|parked|audit|top`)

// named are commands that take the name of a thing. It may be taken for a key.
var named = []string{
	"story", "trail --claim", "dead list --cause", "claims show", "claims forget --why x", "dead show", "dead redrive --why x", "dead drop --why x", "records show", "records complete --why x --expect-version 1",
	"outbox retry --why x", "outbox edit-header --unset x --why x", "saga list", "saga show", "saga retry --why x",
	"consumers pause --why x", "consumers resume --why x", "consumers acknowledge --why x",
	"deferred retry --why x --consumer billing", "jobs retire --why x", "jobs run --why x", "consumers retire --why x", "versions reset --why x --consumer billing",
}

// mistype gives commands secrets where they don't belong.
func (s *shop) mistype(t *testing.T, p *program, paths [][]string) {
	secret := s.Secret("argument")
	var wrong [][]string
	for _, words := range named {
		wrong = append(wrong, append(p.args(words), secret))
	}
	for _, words := range []string{"-", "--", "--set ", "--after ", "--why "} {
		wrong = append(wrong, strings.Fields("outbox edit-header "+words+secret), strings.Fields("outbox parked "+words+secret))
	}
	for _, path := range paths {
		for _, added := range [][]string{{secret, secret}, {"--json=" + secret}} {
			if strings.Join(path, " ") == "design" && added[0] == secret {
				continue // folders, which are named when they are missing
			}
			wrong = append(wrong, append(path[:len(path):len(path)], added...))
		}
	}
	var running sync.WaitGroup
	room := make(chan struct{}, 4)
	for _, args := range wrong {
		room <- struct{}{}
		running.Go(func() {
			_, printed := p.run(t, "", args...)
			s.Hear("oncebox "+strings.Join(args, " "), printed)
			<-room
		})
	}
	running.Wait()
}
