package guards_test

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestGuards_HoldAtEachEntrance(t *testing.T) {
	t.Parallel()
	for _, e := range entrances {
		for name, holds := range guards {
			if e.except[name] == "" {
				t.Run(e.name+"/"+string(name), func(t *testing.T) {
					t.Parallel()
					holds(setup(t, e))
				})
			}
		}
	}
}

// sources returns the Go files of the repository, by their path.
func sources(t *testing.T) map[string]string {
	root, all := os.DirFS("../../.."), make(map[string]string)
	require.NoError(t, fs.WalkDir(root, ".", func(name string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(name, ".go") {
			var text []byte
			text, err = fs.ReadFile(root, name)
			all[name] = string(text)
		}
		return err
	}))
	return all
}

// noEntrances are the other functions of a service. Those of sagas that take messages add a consumer, as Handle does.
// The broker of package consumertest serves only tests.
const noEntrances = `AddSaga Await Backend CancelTx Configure Describe Encode Go Handler Performer Publisher PublishTx Request Run SagaAnswers Send Serve
	Step Store consumer/consumertest`

var (
	ofService = regexp.MustCompile(`(?m)^func (?:\(\w+ \*Service\[Tx\]\) ([A-Z]\w*)\(|([A-Z]\w*)\[[^]]*\]\(\w+ \*(oncebox\.)?Service\[)`)
	connects  = regexp.MustCompile(`(?m)^func \(\w+ \*?Broker\) Connect\(`)
	testName  = regexp.MustCompile(`\bTest[A-Z]\w+`)
)

func TestTable_HasEveryEntranceAndNoEmptyCell(t *testing.T) {
	t.Parallel()
	var found []string
	var tests strings.Builder
	for name, text := range sources(t) {
		dir := path.Dir(name)
		if strings.HasSuffix(name, "_test.go") {
			tests.WriteString(text)
			continue
		}
		if connects.MatchString(text) {
			found = append(found, dir)
		}
		for _, one := range ofService.FindAllStringSubmatch(text, -1) {
			if function := one[1] + one[2]; dir == "." {
				found = append(found, function)
			} else if strings.HasPrefix(dir, "consumer/") || strings.HasPrefix(dir, "broker/") {
				found = append(found, path.Base(dir)+"."+function)
			}
		}
	}
	listed := strings.Fields(noEntrances)
	var table strings.Builder
	for _, e := range entrances {
		listed = append(listed, strings.Fields(e.covers)...)
		for _, name := range slices.Sorted(maps.Keys(guards)) {
			fmt.Fprintf(&table, "\n%-26s %-12s %s", e.name, name, cmp.Or(e.except[name], "tried here"))
			for _, test := range testName.FindAllString(e.except[name], -1) {
				assert.True(t, strings.Contains(tests.String(), "\nfunc "+test+"("), "%s, %s: there is no %s", e.name, name, test)
			}
		}
	}
	t.Log(table.String())
	require.ElementsMatch(t, found, listed, "a new broker, or a new function of the service, needs a row")
}
