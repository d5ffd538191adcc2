// Package source is for tools that run the checks of `oncebox doctor --source` themselves. It checks Go programs for
// mistakes that lose messages or handle them twice, and that cannot be detected from the store.
//
//	findings, err := source.Scan("./...")
//
// It analyses syntax without type information, so it skips values that are built elsewhere and calls that it cannot
// attribute to a package. Heuristic rules have at most the severity risky.
package source
