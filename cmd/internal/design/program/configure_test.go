package program_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

const configured = `package main

import ("os"; "github.com/jackc/pgx/v5"; "github.com/oncebox/oncebox"; "github.com/oncebox/oncebox/consumer")

type service = oncebox.Service[pgx.Tx]

func open() *service { return oncebox.New(oncebox.Postgres(""), oncebox.Config{}) }
func depot(s *service) { oncebox.HandleLeased(s, "depot", "orders", consumer.Manual(), nil, nil) }
func till(s *service) { oncebox.HandleLeased(s, "till", "orders", consumer.Manual(), nil, nil) }
func twice(c *oncebox.Settings) { c.MaxAttempts = 2 }
`

const limit = `
func limit(s *service, most int, names ...string) { s.Configure(func(c *oncebox.Settings) { c.MaxAttempts = most }, names...) }
`

func readMain(t *testing.T, source string) design.Facts {
	t.Helper()
	dir := t.TempDir()
	if strings.Contains(source, "limit(") { // without a caller, its service would not be known
		source += limit
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(configured+source), 0o600))
	return read(t, dir)
}

func TestRead_ASettingBelongsToItsOwnServiceAndIsDoubtedUnderACondition(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{ // the attempts of depot and till
		`s := open(); depot(s); till(s); s.Configure(twice)`:                                                       "2 2",
		`s := open(); depot(s); till(s); if err := s.Check(); err != nil { return }; s.Configure(twice)`:           "2 2",
		`a, b := open(), open(); depot(a); till(b); a.Configure(twice)`:                                            "2 10",
		`a, b := open(), oncebox.New(nil, oncebox.Config{}); depot(a); till(b); b.Configure(twice)`:                "10 2",
		`a, b := open(), open(); depot(a); till(b); limit(a, 2); limit(b, 3)`:                                      "2 3",
		`s := open(); depot(s); till(s); limit(s, 2, "depot", "other"); limit(s, 3, "till")`:                       "2 3",
		`s := open(); switch os.Args[1] { case "depot": depot(s); s.Configure(twice); default: till(s) }`:          "2 10",
		`s := open(); if os.Args[1] == "depot" { depot(s); s.Configure(twice) } else { till(s) }`:                  "2 10",
		`s := open(); if os.Args[1] == "depot" { depot(s); s.Configure(twice); return }; till(s)`:                  "2 10",
		`s := open(); if os.Args[1] == "depot" { depot(s); if os.Args[2] != "" { limit(s, 2) } } else { till(s) }`: "? 10",
		`s := open(); depot(s); till(s); if os.Args[1] == "" { return }; s.Configure(twice, "till")`:               "10 ?",
		`s := open(); depot(s); till(s); if os.Args[1] == "" { s.Configure(twice) }; limit(s, 3, "till")`:          "? 3",
		`s := open(); depot(s); till(s); s.Configure(twice, os.Args[1])`:                                           "? ?",
		`s := open(); depot(s); till(s); s.Configure(twice, os.Args...)`:                                           "? ?",
		`s := open(); depot(s); till(s) }; func Tune(s *service) { s.Configure(twice, "till")`:                     "10 ?",
	} {
		var got []string
		for _, one := range readMain(t, "func main() { "+source+" }").Actions {
			require.Equal(t, one.MaxAttempts.Known(), len(one.Doubted) == 0, source)
			if got = append(got, "?"); one.MaxAttempts.Known() {
				got[len(got)-1] = fmt.Sprint(one.MaxAttempts.Is)
			}
		}
		require.Equal(t, want, strings.Join(got, " "), source)
	}
}

func TestRead_ADoubtedSettingAndANameFromTheEnvironmentAreNotVerified(t *testing.T) {
	t.Parallel()
	facts := readMain(t, `func main() {
	s := open(); depot(s); till(s)
	oncebox.Handle(s, os.Getenv("VIEW"), "orders", func(any, pgx.Tx, int) error { return nil })
	if os.Getenv("BUG") != "" { s.Configure(twice, "till") }
}`)
	var doubts []string
	for _, one := range design.New(facts).Unverified {
		doubts = append(doubts, one.Text.String())
	}
	require.Subset(t, doubts, []string{
		"MaxAttempts of till. Only the running program knows whether Configure sets it there.",
		"The name of main. Only the running program knows it, so a function’s name stands for it here.",
	})
}
