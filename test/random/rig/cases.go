// Package rig has what the tests that draw their cases at random share: weighted draws, shrinking, and a database for
// each worker.
package rig

import (
	"fmt"
	"math/rand/v2"
)

// Pick draws an entry of a table by its weight. At least one weight must be positive.
func Pick[T any](random *rand.Rand, table []T, weight func(T) int) T {
	total := 0
	for _, one := range table {
		total += weight(one)
	}
	for i, left := 0, random.IntN(total); ; i++ {
		if left -= weight(table[i]); left < 0 {
			return table[i]
		}
	}
}

// Shrink returns a case that is still wrong, and of which none of the ways makes a smaller one that is. Cases with the
// same text are tried once.
func Shrink[T fmt.Stringer](one T, wrong func(T) bool, ways ...func(T) []T) T {
	tried := map[string]bool{}
	for shrunk := true; shrunk; {
		shrunk = false
		for _, smaller := range ways {
			for i, candidates := 0, smaller(one); i < len(candidates); i++ {
				next := candidates[i]
				if text := next.String(); !tried[text] {
					if tried[text] = true; wrong(next) {
						one, candidates, shrunk = next, smaller(next), true
						i-- // the next candidate has taken its place
					}
				}
			}
		}
	}
	return one
}
