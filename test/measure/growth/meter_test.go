package growth_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/oncebox/oncebox/internal/pgshared/lookout"
)

// explainAll makes the server send the plan of each statement, with what it has read, as a notice.
const explainAll = `
LOAD 'auto_explain';
SET auto_explain.log_analyze = on; SET auto_explain.log_buffers = on; SET auto_explain.log_timing = off;
SET auto_explain.log_format = json; SET auto_explain.log_level = notice; SET auto_explain.log_min_duration = 0`

// state is that of the plans and statistics while a scene runs.
type state int

const (
	small state = iota
	warm
	fresh
	analyzed
)

func (s state) String() string { return [...]string{"small", "warm", "fresh", "analyzed"}[s] }

// node is a step of a plan. Its rows are averages of its loops, and its blocks include those of its children.
type node struct {
	Kind      string  `json:"Node Type"`
	Role      string  `json:"Parent Relationship"`
	Table     string  `json:"Relation Name"`
	Index     string  `json:"Index Name"`
	Rows      float64 `json:"Actual Rows"`
	Filtered  float64 `json:"Rows Removed by Filter"`
	Rechecked float64 `json:"Rows Removed by Index Recheck"`
	Loops     float64 `json:"Actual Loops"`
	Hit       float64 `json:"Shared Hit Blocks"`
	Read      float64 `json:"Shared Read Blocks"`
	Plans     []node
}

// reading is what one execution has read.
type reading struct {
	rows  int
	scans string // the large ones
}

// add counts the rows of all scans. An index does not report the entries that it passes over, so those are estimated
// from the blocks that its rows and searches don't explain. shared are those of subqueries further up, which count for
// the scan that needs them first.
func (r *reading) add(n node, shared float64) {
	const blocksOfSearch, spareBlocks, entriesOfBlock = 5, 50, 100
	blocks := n.Hit + n.Read - shared
	for _, child := range n.Plans {
		r.add(child, shared)
		if blocks -= child.Hit + child.Read; child.Role == "InitPlan" {
			shared += child.Hit + child.Read
		}
	}
	if n.Table+n.Index == "" || !strings.HasSuffix(n.Kind, "Scan") || strings.HasPrefix(n.Table+n.Index, "pg_") {
		return
	}
	rows := (n.Rows + n.Filtered + n.Rechecked) * n.Loops
	if unexplained := blocks - 2*rows - blocksOfSearch*n.Loops; n.Index != "" && unexplained > spareBlocks {
		rows += unexplained * entriesOfBlock
	}
	if r.rows += int(rows); rows > few/2 {
		r.scans += fmt.Sprintf("; %s %s %s: %.0f in %.0f loops", n.Kind, n.Table, n.Index, rows, n.Loops)
	}
}

// meter keeps the largest reading of each statement in each state.
type meter struct {
	templates []template

	mu       sync.Mutex
	names    map[string]string // by SQL
	reached  map[int]bool      // templates
	compiled map[string]bool
	most     map[string]map[state]reading
}

func newMeter(templates []template) *meter {
	return &meter{
		templates: templates, names: make(map[string]string), reached: make(map[int]bool),
		compiled: make(map[string]bool), most: make(map[string]map[state]reading),
	}
}

// idleGroup is how the shared poll spells the group of a stream.
var idleGroup = lookout.Text(upToDate)

var asInSource = strings.NewReplacer(`"oncebox".`, "oncebox.", idleGroup, "$1")

// note takes a notice of the server.
func (m *meter) note(in state, notice string) {
	_, plan, is := strings.Cut(notice, "plan:\n")
	if !is {
		return
	}
	var explained struct {
		SQL  string `json:"Query Text"`
		Plan node
		JIT  any
	}
	check(json.Unmarshal([]byte(plan), &explained))
	var read reading
	read.add(explained.Plan, 0)

	m.mu.Lock()
	defer m.mu.Unlock()
	name, known := m.names[explained.SQL]
	if !known {
		name = m.identify(asInSource.Replace(explained.SQL))
		m.names[explained.SQL] = name
	}
	if name == "" {
		return
	}
	if m.most[name] == nil {
		m.most[name] = make(map[state]reading)
	}
	if read.rows >= m.most[name][in].rows {
		m.most[name][in] = read
	}
	if explained.JIT != nil {
		m.compiled[name] = true
	}
}

// ofErasure matches the statements that an erasure builds for each table.
var ofErasure = regexp.MustCompile(`oncebox\.\w+ AS one\b`)

// identify names a statement after the template that fits best. It is empty for one that uses no table.
func (m *meter) identify(sql string) (name string) {
	best := 0
	for i, one := range m.templates {
		fit := one.fit(sql)
		if fit > 0 && strings.HasPrefix(sql, one.pieces[0]) { // a whole statement goes before a part
			fit += len(sql)
		}
		if m.reached[i] = m.reached[i] || fit > 0; fit > best {
			name, best = one.name, fit
		}
	}
	switch words := strings.Fields(sql); {
	case ofErasure.MatchString(sql):
		return "erasure " + words[0]
	case name == "" && usesTable.MatchString(sql):
		return fmt.Sprintf("%.40s", strings.Join(words, " "))
	}
	return name
}
