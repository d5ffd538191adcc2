// Package programs tests that programs of the last release work with this tree, except for the breaks that the changelog lists.
//
// In a copy of this tree, the release's README, manual, examples and Example functions replace ours. All their code must compile.
// Then the release's own tests of its examples run, with -short, on real servers. They start the README's program, the tutorial,
// each example and the demo, and check their effects.
//
// A break needs an entry in ports.yaml, which changes the release's code as a user would have to. The changelog must name the break,
// and the programs must fail without the entry. `make release` empties that file.
//
// The examples get their servers and fake providers from this tree's internal/testing and test/kit. What they use of those must stay
// until the next release.
package programs
