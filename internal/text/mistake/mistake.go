// Package mistake words the errors of a service's configuration, of which Run returns all together, one on each line. The
// service, its types and its contracts all find such mistakes.
package mistake

import (
	"errors"
	"fmt"
)

// Within joins errors, and says on the line of each what it is about.
func Within(about string, all ...error) error {
	var lines []error
	for _, err := range all {
		if joined, ok := err.(interface{ Unwrap() []error }); ok && isList(err, joined.Unwrap()) {
			lines = append(lines, Within(about, joined.Unwrap()...))
		} else if err != nil {
			lines = append(lines, fmt.Errorf("%s: %w", about, err))
		}
	}
	return errors.Join(lines...)
}

// isList tells the result of errors.Join from a sentence that wraps several errors.
func isList(err error, parts []error) bool { return err.Error() == errors.Join(parts...).Error() }

// Consumer returns what a mistake is about if that is the consumer with this name.
func Consumer(name string) string { return fmt.Sprintf("consumer %q", name) }
