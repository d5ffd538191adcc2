package main

import (
	_ "embed"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
)

//go:embed equivalent.txt
var equivalents string

// parseEquivalents returns the reason for each key of a list.
func parseEquivalents(list string) (map[string]string, error) {
	reasons := make(map[string]string)
	lines := slices.DeleteFunc(strings.Split(list, "\n"), func(line string) bool { return line == "" || line[0] == '#' })
	for entry := range slices.Chunk(lines, 2) {
		reason, indented := strings.CutPrefix(entry[len(entry)-1], "\t")
		if !indented || reason == "" || entry[0][0] == '\t' {
			return nil, fmt.Errorf("equivalent.txt: %q is not a key with one indented line below it", entry[0])
		}
		reasons[entry[0]] = reason
	}
	return reasons, nil
}

// stale returns the keys that no mutant has.
func stale(reasons map[string]string, all []*mutant) []string {
	unused := maps.Clone(reasons)
	for _, m := range all {
		delete(unused, m.key)
	}
	return slices.Sorted(maps.Keys(unused))
}

var caughtLine = regexp.MustCompile(`(?m)^caught (\w+) \S+ by (.+)$`)

// caughtIn returns what has caught each mutant, by its name, according to a report.
func caughtIn(report string) map[string]string {
	caught := make(map[string]string)
	for _, line := range caughtLine.FindAllStringSubmatch(report, -1) {
		caught[line[1]] = line[2]
	}
	return caught
}

// report prints each result as it comes.
type report struct {
	mu     sync.Mutex // guards the rest
	out    io.Writer
	counts map[string]int
}

func (r *report) caught(m *mutant, by string) { r.print("caught", m, "by "+by) }

func (r *report) equivalent(m *mutant, reason string) { r.print("equivalent", m, reason) }

func (r *report) add(m *mutant, by string, passed int) {
	if by != "" {
		r.caught(m, by)
		return
	}
	text := m.file.text
	head := text[strings.LastIndexByte(text[:m.from], '\n')+1 : m.from]
	tail, _, _ := strings.Cut(text[m.to:], "\n")
	marked := func(mark, code string) string { return mark + strings.ReplaceAll(head+code+tail, "\n", mark) }
	r.print("survived", m, fmt.Sprintf("%d tests reach it\n  %s%s%s", passed, m.key, marked("\n  -", m.before()), marked("\n  +", m.after)))
}

func (r *report) leftOut(t *test, failure error, printed string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, "left out, since it fails without a mutant: %s (%v)\n%.1000s\n", t, failure, strings.ReplaceAll("  "+strings.TrimSpace(printed), "\n", "\n  "))
}

func (r *report) print(result string, m *mutant, detail string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = make(map[string]int)
	}
	r.counts[result]++
	fmt.Fprintf(r.out, "%s %s %s:%d %s\n", result, m.name(), m.file.path, 1+strings.Count(m.file.text[:m.from], "\n"), detail)
}

func (r *report) end() {
	caught, equivalent, survived := r.counts["caught"], r.counts["equivalent"], r.counts["survived"]
	fmt.Fprintf(r.out, "MUTANTS tried=%d caught=%d equivalent=%d survived=%d\n", caught+equivalent+survived, caught, equivalent, survived)
}
