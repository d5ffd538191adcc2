// Package matrix shows guarantees on every real broker, and prints what was shown where.
package matrix

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"

	"github.com/oncebox/oncebox/test/kit/brokers"
)

// columns are the brokers that no build tag has left out.
var columns = brokers.Built()

// Matrix is what the tests of a package show: guarantees by brokers. The zero Matrix is empty.
type Matrix struct {
	mu   sync.Mutex // guards the rest
	rows []string
	seen map[string]map[string]bool // whether it holds
}

// OnEachBroker shows a guarantee on every broker, in parallel.
func (m *Matrix) OnEachBroker(t *testing.T, guarantee string, show func(t *testing.T, broker string)) {
	t.Helper()
	t.Parallel()
	for _, name := range columns {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			t.Cleanup(func() { m.note(guarantee, name, !t.Failed()) })
			show(t, name)
		})
	}
}

// note adds a result; several of one guarantee count as one.
func (m *Matrix) note(guarantee, broker string, holds bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.seen[guarantee] == nil {
		if m.seen == nil {
			m.seen = make(map[string]map[string]bool)
		}
		m.seen[guarantee] = make(map[string]bool)
		m.rows = append(m.rows, guarantee)
	}
	before, noted := m.seen[guarantee][broker]
	m.seen[guarantee][broker] = holds && (before || !noted)
}

// Run runs the tests, and prints the table. It returns the tests' status.
func (m *Matrix) Run(tests *testing.M) (status int) {
	status = tests.Run()
	fmt.Print(m)
	return status
}

func (m *Matrix) String() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.rows) == 0 {
		return ""
	}
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "\nshown on real brokers\t%s\n", strings.Join(columns, "\t"))
	for _, row := range m.rows {
		fmt.Fprint(table, row)
		for _, name := range columns {
			holds, shown := m.seen[row][name]
			switch {
			case !shown:
				fmt.Fprint(table, "\t")
			case holds:
				fmt.Fprint(table, "\tyes")
			default:
				fmt.Fprint(table, "\tNO")
			}
		}
		fmt.Fprintln(table)
	}
	_ = table.Flush() // a Builder never fails
	return text.String()
}
