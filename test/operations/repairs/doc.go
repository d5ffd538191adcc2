// Package repairs tests that an operator can look after a whole service through internal/repair, without the command.
package repairs
