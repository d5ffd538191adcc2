package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// onVariable has the number of the mutant that is switched on.
	onVariable = "ONCEBOX_MUTANT"
	// reachedVariable names a file, to which a process adds the number of each mutant that it reaches.
	reachedVariable = "ONCEBOX_MUTANTS_REACHED"
)

// switchSource is added to each package that has mutants.
const switchSource = `package %s

import (
	"os"
	"strconv"
	"sync/atomic"
)

var (
	mutantChosen, mutantLog = os.Getenv(%q), os.Getenv(%q)
	mutantNumber, _         = strconv.Atoi(mutantChosen)
	mutantReached           [%d]atomic.Bool
)

func mutantOn(id int) bool {
	if mutantLog != "" && !mutantReached[id].Swap(true) {
		if log, err := os.OpenFile(mutantLog, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600); err == nil {
			log.WriteString(strconv.Itoa(id) + "\n")
			log.Close()
		}
	}
	return mutantChosen != "" && id == mutantNumber
}
`

// guard returns the code that goes before and after the original, so that the mutant runs in its place when it is switched on.
func (m *mutant) guard(id int) (prefix, suffix string) {
	on := fmt.Sprintf("mutantOn(%d)", id)
	switch node := m.node.(type) {
	case nil, *ast.BranchStmt:
		return fmt.Sprintf("if %s { %s } else { ", on, m.after), " }"
	case ast.Expr:
		p := m.file.pkg
		kind := types.TypeString(types.Default(p.info.TypeOf(node)), func(of *types.Package) string {
			if of == p.checked {
				return ""
			}
			return of.Name()
		})
		if kind == "bool" { // in a further function, recover would do nothing
			return fmt.Sprintf("(%s && (%s) || !%[1]s && (", on, m.after), "))"
		}
		return fmt.Sprintf("func() %s { if %s { return %s }; return ", kind, on, m.after), " }()"
	default: // the head of a loop has no room for an if
		return fmt.Sprintf("func() { if %s { %s } else { ", on, m.after), " } }()"
	}
}

func (m *mutant) compiles() bool {
	return m.file.compiles(m.file.with([]*mutant{m}) + "\nfunc mutantOn(int) bool { return false }")
}

// with returns the file's text with its mutants of a sample. Each has its index as its number.
func (f *file) with(sample []*mutant) string {
	type insertion struct {
		at, order, id int // of those at one place, suffixes come first, and wider mutants enclose narrower ones
		text          string
	}
	var insertions []insertion
	for id, m := range sample {
		if m.file == f {
			prefix, suffix := m.guard(id)
			width := 2 * (m.to - m.from)
			if m.node == nil {
				width++
			}
			insertions = append(insertions, insertion{m.from, -width, id, prefix}, insertion{m.to, width - 4*len(f.text), -id, suffix})
		}
	}
	slices.SortFunc(insertions, func(a, b insertion) int { return cmp.Or(a.at-b.at, a.order-b.order, a.id-b.id) })
	var text strings.Builder
	done := 0
	for _, one := range insertions {
		text.WriteString(f.text[done:one.at] + one.text)
		done = one.at
	}
	return text.String() + f.text[done:]
}

// writeOverlay returns the file for the flag -overlay that puts a sample into the product.
func writeOverlay(folder string, sample []*mutant) (string, error) {
	texts := make(map[string]string)
	for _, m := range sample {
		f := m.file
		texts[f.path] = f.with(sample)
		texts[filepath.Join(f.pkg.dir, "mutant_switch.go")] = fmt.Sprintf(switchSource, f.tree.Name.Name, onVariable, reachedVariable, len(sample))
	}
	replace := make(map[string]string)
	for name, text := range texts {
		replace[name] = filepath.Join(folder, "overlay", name)
		if err := write(replace[name], text); err != nil {
			return "", err
		}
	}
	listed, _ := json.Marshal(map[string]any{"Replace": replace}) // texts always encode
	overlay := filepath.Join(folder, "overlay.json")
	return overlay, write(overlay, string(listed))
}
