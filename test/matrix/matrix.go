// Package matrix shows guarantees on every real broker, and prints what was shown where.
package matrix

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"

	"github.com/oncebox/oncebox/test/brokers"
)

// folderVariable names a folder for the tables.
const folderVariable = "ONCEBOX_MATRIX"

// columns are the brokers.
var columns = []string{brokers.Kafka, brokers.NATS, brokers.RabbitMQ, brokers.SQL, brokers.Redis}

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

// Run runs the tests, and prints the table: to the standard output, and to the end of a file of this
// name in the folder that the environment names, where a test that runs again adds a table of its
// own. It returns the tests' status.
func (m *Matrix) Run(tests *testing.M, name string) (status int) {
	status = tests.Run()
	table := m.String()
	fmt.Print(table)
	if folder := os.Getenv(folderVariable); folder != "" && table != "" {
		if err := add(filepath.Join(folder, name), table); err != nil {
			fmt.Fprintln(os.Stderr, "matrix:", err)
			return 1
		}
	}
	return status
}

// add writes text to the end of a file.
func add(name, text string) error {
	file, err := os.OpenFile(name, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	return errors.Join(err, file.Close())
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
