// Package hygiene finds out whether a program gives its secrets away. A [Witness] makes up secrets that
// nobody else would write, keeps all texts that come out of the program, and looks for the ones in the
// others, as they are and in the forms that programs give them.
//
// Its tests lead oncebox along every path, with a secret of each kind: keys, scopes, fingerprints,
// payloads, values of headers, stored answers, keys of providers, keysets, passwords. None may be in a
// log, an error, a metric, a span, an answer about health, a finding of the doctor, or the output of a
// command. What commands show all the same, since they are asked for it, is in docs/security.md.
package hygiene
