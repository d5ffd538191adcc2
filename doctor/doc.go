// Package doctor is for tools that run the checks of `oncebox doctor` themselves. It finds problems and risks in the
// settings that running services report, in the store, and in its Postgres server.
//
//	facts, err := doctor.Gather(ctx, pool, st, migrations.Options{})
//	for _, finding := range doctor.Diagnose(facts) { … }
//
// [Gather] only reads, and takes a few milliseconds at any table size. [Diagnose] evaluates the facts without I/O.
// Each [Finding] has a severity, a description and a remedy. docs/doctor.md lists the checks. Package
// doctor/source checks Go source code.
//
// An empty result rules out only these mistakes. The doctor cannot always detect a missing unique constraint on a
// business table, or a key that changes on each retry. Findings never contain keys, payloads, query texts or
// addresses.
package doctor
