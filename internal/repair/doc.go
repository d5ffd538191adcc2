// Package repair holds what an operator can do, and what oncebox advises. It takes a store and values, and returns
// values. The command and the console only parse and show, so both have the same rules.
//
// Each [Action] is a struct. Its method Do carries it out, and Plan is its dry run. Refusals are errors that
// [errors.Is] or [errors.As] can tell apart.
package repair
