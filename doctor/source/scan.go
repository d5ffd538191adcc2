package source

import (
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"path/filepath"
	"slices"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// check is a rule and the function that detects it in a folder, which is nil if that takes the whole program.
type check struct {
	rule doctor.Finding
	look func(in folder, find finder)
}

// finder records a finding at a node.
type finder func(at ast.Node, format string, args ...any)

func checks() []check {
	return slices.Concat(kafkaChecks(), brokerChecks(), ackChecks(), keyChecks(), handlerChecks(), cqrsChecks())
}

// rules returns the rules that [Scan] checks, most severe first.
func rules() (all []doctor.Finding) {
	for _, one := range checks() {
		all = append(all, one.rule)
	}
	doctor.Sort(all)
	return all
}

// Scan checks the Go files in folders. As with the go command, a name that ends in "/..." includes subdirectories.
// Scan skips tests, vendor, testdata, and names that begin with a dot or an underscore. The subject of each finding is
// "file:line". If a file cannot be parsed, Scan returns an error along with the findings in the other files.
func Scan(folders ...string) ([]doctor.Finding, error) {
	var findings []doctor.Finding
	var failed []error
	var all []folder
	claims, joins := false, false
	for _, name := range folders {
		dirs, err := syntax.Expand(name)
		if err != nil {
			return nil, fmt.Errorf("read source: %w", err)
		}
		for _, dir := range dirs {
			read, err := syntax.Parse(token.NewFileSet(), dir)
			one := folder{Folder: read}
			all, failed = append(all, one), append(failed, err)
			claims, joins = claims || one.some(file.claimsInTransaction), joins || one.some(file.callsJoined)
		}
	}
	for _, one := range all {
		one.joins = joins
		findings = append(findings, one.examine()...)
	}
	if claims {
		read, _ := syntax.Load(folders...) // the same files have failed above
		belowHandlers(read, joins, func(rule doctor.Finding) finder { return record(&findings, rule, read.Positions) })
	}
	order := rules()
	place := func(of doctor.Finding) int {
		return slices.IndexFunc(order, func(one doctor.Finding) bool { return one.Rule == of.Rule })
	}
	slices.SortStableFunc(findings, func(a, b doctor.Finding) int { return place(a) - place(b) }) // those of a rule together
	if err := errors.Join(failed...); err != nil {
		return findings, fmt.Errorf("read source: %w", err)
	}
	return findings, nil
}

func (in folder) examine() (findings []doctor.Finding) {
	for _, one := range checks() {
		if one.look != nil {
			one.look(in, record(&findings, one.rule, in.Positions))
		}
	}
	return findings
}

// record returns a finder that adds at most one finding of a rule for each line.
func record(findings *[]doctor.Finding, rule doctor.Finding, positions *token.FileSet) finder {
	return func(at ast.Node, format string, args ...any) {
		place := positions.Position(at.Pos())
		subject := fmt.Sprintf("%s:%d", filepath.ToSlash(place.Filename), place.Line)
		if !slices.ContainsFunc(*findings, func(one doctor.Finding) bool { return one.Rule == rule.Rule && one.Subject == subject }) {
			*findings = append(*findings, rule.At(subject, format, args...))
		}
	}
}
