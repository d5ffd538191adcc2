// Package plural writes numbers with words that agree with them.
package plural

import "fmt"

// Counted is a number with its noun.
func Counted[N int | int64](number N, noun string) string { return Agreeing(number, noun, noun+"s") }

// Agreeing is a number with the words that agree with it: "1 letter is", "2 letters are".
func Agreeing[N int | int64](number N, one, several string) string {
	if number == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", number, several)
}
