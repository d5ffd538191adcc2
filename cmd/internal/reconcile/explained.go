package reconcile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/oncebox/oncebox/cmd/internal/statement"
)

// explanations are the ids in an export that are known to belong to no held record. They are kept in a file, since a record that was
// completed after a restore has no calls by which a later run could find its payment.
type explanations struct {
	file string // empty if there is none
	ids  map[string]bool
}

// maxExplainedBytes has room for the id of each of [MaxRows].
const maxExplainedBytes = 64 * MaxRows

// readExplanations takes a file that is missing for an empty one. Its ids are separated by lines or commas.
func readExplanations(file string) (explanations, error) {
	e := explanations{file, make(map[string]bool)}
	if file == "" {
		return e, nil
	}
	if about, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return e, nil
	} else if err == nil && (!about.Mode().IsRegular() || about.Size() > maxExplainedBytes) {
		return e, fmt.Errorf("--explained is not a file of at most %d bytes", maxExplainedBytes)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return e, fmt.Errorf("--explained: %w", err)
	}
	if !utf8.Valid(text) || bytes.ContainsRune(text, 0) {
		return e, errors.New("--explained: save the file as UTF-8")
	}
	for id := range strings.FieldsFuncSeq(strings.TrimPrefix(string(text), "\uFEFF"), func(r rune) bool { return r == ',' || unicode.IsControl(r) }) {
		e.ids[strings.TrimSpace(id)] = true
	}
	return e, nil
}

// markIn lets the explained refunds count as ours.
func (e explanations) markIn(export *Export) {
	for id := range e.ids {
		for one := range export.find(byObject, id) {
			if one.kind == statement.Refund {
				one.marks |= wanted
			}
		}
	}
}

// add appends the objects of differences to the file, if there is one.
func (e explanations) add(differences []Difference) error {
	var lines strings.Builder
	for _, one := range differences {
		for _, id := range one.Objects {
			if id != "?" && !e.ids[id] {
				lines.WriteString("\n" + id)
			}
		}
	}
	if e.file == "" || lines.Len() == 0 {
		return nil
	}
	file, err := os.OpenFile(e.file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = file.WriteString(lines.String())
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return fmt.Errorf("--explained: %w", err)
	}
	return nil
}
