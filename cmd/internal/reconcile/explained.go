package reconcile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair/compare"
)

// explanations are the IDs in an export that are known to belong to no held record. They are kept in a file, since a record that was
// completed after a restore has no calls by which a later run could find its payment.
type explanations struct {
	file  string
	isNew bool
	idList
}

// maxExplainedBytes has room for the ID of each row of the largest export.
const maxExplainedBytes = 64 * compare.MaxRows

// readExplanations reads the file of --explained. Only a run that may write the file accepts a missing one, in a folder that exists.
func readExplanations(file string, export *compare.Export, mayCreate bool) (explanations, error) {
	e := explanations{file: file}
	about, err := os.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist) && mayCreate:
		e.isNew = true
		_, err = os.Stat(filepath.Dir(file))
		return e, err
	case errors.Is(err, fs.ErrNotExist):
		return e, fmt.Errorf("there is no file %s: check the path. If nothing is explained yet, leave the flag out or create an empty file", file)
	case err != nil:
		return e, err
	case !about.Mode().IsRegular():
		return e, errors.New("not a regular file: IDs are added to it, so it can't be a pipe or a folder")
	case about.Size() > maxExplainedBytes:
		return e, fmt.Errorf("not a file of at most %d bytes", maxExplainedBytes)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return e, err
	}
	if !utf8.Valid(text) || bytes.ContainsRune(text, 0) {
		return e, errors.New("save the file as UTF-8")
	}
	e.idList, err = parseIDs(string(text), export)
	return e, err
}

// summary says what was read.
func (e explanations) summary() string {
	if e.isNew {
		return fmt.Sprintf("there is no file %s, so no ID was read. The first payment that is completed creates the file; if you have one already, check the path", e.file)
	}
	text := cli.Counted(len(e.ids), "ID") + " read"
	if len(e.unmatched) == 0 {
		return text
	}
	text += fmt.Sprintf("; %s no row of the export: %s", cli.Agreeing(len(e.unmatched), "matches", "match"), strings.Join(e.unmatched[:min(len(e.unmatched), compare.MaxObjects)], ", "))
	if len(e.unmatched) > compare.MaxObjects {
		text += ", and more"
	}
	return text
}

// add appends IDs to the file.
func (e explanations) add(ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	file, err := os.OpenFile(e.file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = file.WriteString("\n" + strings.Join(ids, "\n") + "\n") // the file's last line may lack its end
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return fmt.Errorf("--explained: %w", err)
	}
	return nil
}
