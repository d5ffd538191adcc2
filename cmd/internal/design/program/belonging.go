package program

import (
	"slices"

	"github.com/oncebox/oncebox/internal/syntax"
)

// findPrograms finds out which program each package belongs to, and which belong to none.
func (r *reader) findPrograms() {
	byPath := make(map[string]*syntax.Package)
	for _, one := range r.Packages {
		if one.Name != "main" {
			byPath[one.Path] = one
		}
	}
	users := make(map[*syntax.Package]int)
	for _, program := range r.Packages {
		if program.Name != "main" {
			continue
		}
		used := map[*syntax.Package]bool{program: true}
		for next := []*syntax.Package{program}; len(next) > 0; next = next[1:] {
			for _, f := range next[0].Files {
				for _, from := range f.Imports {
					if one := byPath[from]; one != nil && !used[one] {
						used[one] = true
						next = append(next, one)
					}
				}
			}
		}
		for one := range used {
			if users[one]++; users[one] == 1 {
				r.programs[one] = program.Dir
			} else {
				delete(r.programs, one)
			}
		}
	}
	for _, one := range r.Packages {
		r.idle[one] = len(users) > 0 && users[one] == 0
	}
}

// dropUnused forgets guards that nothing uses, in packages that no program uses: they are written, as by
// oncebox design --code, but not built in. Nothing else in their packages counts either.
func (r *reader) dropUnused(used func(*guard) bool) {
	waiting := make(map[*syntax.Package]bool)
	r.order = slices.DeleteFunc(r.order, func(one *guard) bool {
		drop := r.idle[one.in] && !used(one)
		waiting[one.in] = waiting[one.in] || drop
		return drop
	})
	r.idle = waiting
}
