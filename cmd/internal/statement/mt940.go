package statement

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// mt940Reader reads MT940. A transaction is a field :61:, and the :86: that follow it.
type mt940Reader struct {
	*reader
	field     string   // the tag of the field that is being read
	open      bool     // a statement lacks its closing balance so far
	statement string   // its number
	account   string   // its :25:
	opening   string   // its opening balance, with the date
	entries   int      // of the statement
	entry     string   // the first line of :61:
	entryLine int      // where that is
	details   []string // the lines of :86:
}

var (
	mt940Tag = regexp.MustCompile(`^:(2[0158]|6[0-5]|86|13|34|90|NS)[A-Z]?:`)
	// mt940Entry has the date, the mark of debit or credit, the type, and the references.
	mt940Entry = regexp.MustCompile(`^(\d{6})(?:\d{4}| {4})?(R?[CD])[A-Z]?[\d,.]+[NFS](...)(.*)`)
)

var errNoBalance = errors.New("a statement ends without its closing balance :62F:, so it is cut off or an interim report: download the MT940 again")

func (r *reader) mt940() error {
	m := &mt940Reader{reader: r}
	r.Format, r.Keyed, r.Bank = "MT940", true, true
	for {
		line, err := r.line()
		switch {
		case errors.Is(err, io.EOF) && (m.open || m.field == ""):
			return errNoBalance
		case errors.Is(err, io.EOF):
			return nil
		case err == nil:
			err = m.take(line)
		}
		if err != nil {
			return err
		}
	}
}

func (m *mt940Reader) take(line string) error {
	line = tidy(line)
	tag := mt940Tag.FindString(line)
	if tag != "" {
		m.field, line = tag[1:3], strings.TrimSpace(line[len(tag):])
	}
	if m.field == "86" {
		m.details = append(m.details, line)
	}
	if tag == "" || m.field == "86" || m.field == "NS" {
		return nil
	}
	if m.entryLine > 0 {
		if err := m.book(); err != nil {
			return fmt.Errorf("line %d: %w", m.entryLine, err)
		}
	}
	m.beginRow()
	m.entryLine, m.details = 0, m.details[:0]
	switch m.field {
	case "20":
		if m.open {
			return fmt.Errorf("line %d: %w", m.number, errNoBalance)
		}
		m.open, m.statement, m.account, m.opening, m.entries = true, "", "", "", 0
	case "25":
		m.account = line
	case "60":
		m.opening = line
	case "28":
		m.statement, m.entries = line, 0
	case "61":
		m.entry, m.entryLine, m.open = line, m.number, true
		m.entries++
	case "62":
		m.open = false
	}
	return nil
}

// book emits the transaction. Its ID is its position, since banks may use one reference for many.
func (m *mt940Reader) book() error {
	parts := mt940Entry.FindStringSubmatch(strings.ToUpper(m.entry))
	if parts == nil {
		return errors.New("field :61: lacks its date, D or C, amount or type: download the file again")
	}
	date, mark, kind := parts[1], parts[2], parts[3]
	ours, _, _ := strings.Cut(parts[4], "//")
	code, purpose, structured := purposeOf(strings.ToUpper(strings.Join(m.details, "")))
	isCode := func(codes ...string) bool { return slices.Contains(codes, code) }
	id := placeID(date+":"+m.statement, m.entries, m.account, m.opening, m.entry)
	row := Row{Key: endToEndID(purpose), Object: id, State: booking{
		credit:    mark == "C",
		collected: kind == "DDT" || isCode("171", "174"),
		returned:  mark[0] == 'R' || kind == "RTI" || isCode("108", "109", "159") || strings.Contains(purpose, "/RTRN/"),
		fee:       kind == "CHG" || kind == "COM" || isCode("808"),
	}.state()}
	if row.Key == "" && (isCode("191", "192") || strings.Contains(purpose, "/PREF/")) {
		m.Gap = batchGap
	}
	row.refer(ours)
	row.refer(purpose)
	if !structured && row.Key == "" { // a line may end with a word, or inside one
		row.refer(strings.Join(m.details, " "))
	}
	return m.emit(row)
}

// sepaLabels sets the parts of a German purpose apart, as Dutch banks do.
var sepaLabels = strings.NewReplacer("EREF+", "/EREF/", "KREF+", "/", "MREF+", "/", "CRED+", "/", "DEBT+", "/",
	"SVWZ+", "/", "ABWA+", "/", "ABWE+", "/", "COAM+", "/", "OAMT+", "/", "IBAN+", "/", "BIC+", "/", "PURP+", "/")

// purposeOf reads a :86:. That of German banks has a code of three digits, and then subfields, of which
// ?20 to ?29 and ?60 to ?63 are the purpose in pieces of 27 characters.
func purposeOf(details string) (code, purpose string, structured bool) {
	at := strings.IndexAny(details, "?~<>")
	if at != 0 && at != 3 {
		return "", sepaLabels.Replace(details), false
	}
	var joined strings.Builder
	for subfield := range strings.SplitSeq(details[at+1:], details[at:at+1]) {
		if len(subfield) > 2 && (subfield[0] == '2' || subfield[0] == '6') {
			joined.WriteString(subfield[2:])
		}
	}
	return details[:at], sepaLabels.Replace(joined.String()), true
}

// endToEndID is what follows its label. Other text may follow a reference without a gap.
func endToEndID(purpose string) string {
	_, id, _ := strings.Cut(purpose, "/EREF/")
	id, _, _ = strings.Cut(id, "/")
	if id = withoutSpaces(id); len(id) > shortestReference && isReference(id[:shortestReference]) {
		return id[:shortestReference]
	}
	return provided(id)
}
