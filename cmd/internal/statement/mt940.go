package statement

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/repair/payments"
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
	more      []string // the other lines of :61:
	details   []string // the lines of :86:
	begun     int      // the last line of :86: that looks like a :20:
}

var (
	mt940Tag = regexp.MustCompile(`^:(2[0158]|6[0-5]|86|13|34|90|NS)[A-Z]?:`)
	// mt940Entry has the date, the mark of debit or credit, the amount, the type, and the references.
	mt940Entry = regexp.MustCompile(`^(\d{6})\s*(?:\d{4})?\s*(R?\s*[CD])\s*[A-Z]?\s*([\d,.]+)\s*[NFS](.{0,3})(.*)`)
	// mt940Balance has the currency.
	mt940Balance = regexp.MustCompile(`^[CD]\s*\d{6}\s*([A-Z]{3})?`)
	// mt940Original has the currency and the amount that were instructed.
	mt940Original = regexp.MustCompile(`/OCMT/([A-Z]{3}) ?(\d+[,.]\d*)`)
	seconds       = regexp.MustCompile(`^[0-5]\d(\D|$)`)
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
	tag, err := m.tagOf(line)
	if err != nil || line == "" {
		return err
	}
	if tag != "" {
		m.field, line = tag[1:3], strings.TrimSpace(line[len(tag):])
	}
	if m.field == "86" {
		m.details = append(m.details, line)
	} else if m.field == "61" && tag == "" {
		m.more = append(m.more, line)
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
	m.entryLine, m.begun, m.more, m.details = 0, 0, m.more[:0], m.details[:0]
	switch m.field {
	case "20":
		if m.open {
			return fmt.Errorf("line %d: %w", m.number, errNoBalance)
		}
		m.open, m.statement, m.account, m.opening, m.entries = true, "", "", "", 0
	case "25":
		m.account = clip(line)
	case "60":
		m.opening = clip(line)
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

// tagOf returns the tag that a line begins with, or "". Banks wrap :86: anywhere, so a line of it may begin like a
// tag, as the rest of the time 16:20:37 does.
func (m *mt940Reader) tagOf(line string) (string, error) {
	tag := mt940Tag.FindString(line)
	if tag == "" || m.field != "86" {
		return tag, nil
	}
	name, rest := strings.Trim(tag, ":"), strings.TrimSpace(line[len(tag):])
	if !m.open { // the next statement may begin
		before := m.details[len(m.details)-1]
		if len(name) == 2 && name < "60" && strings.TrimRightFunc(before, isDigit) != before && seconds.MatchString(rest) {
			return "", nil
		}
		return tag, nil
	}
	balance := mt940Balance.MatchString(strings.ToUpper(rest))
	switch {
	case m.begun > 0 && (name[:2] == "60" && balance || (name == "21" || name == "25" || name == "28C") && !seconds.MatchString(rest)):
		return "", fmt.Errorf("line %d: %w", m.begun, errNoBalance)
	case name == "20":
		m.begun = m.number
	case len(name) > 2, name == "61", name == "86", name == "NS", balance:
		return tag, nil
	}
	return "", nil
}

// book emits the transaction. Its ID is its position, since banks may use one reference for many.
func (m *mt940Reader) book() error {
	parts := mt940Entry.FindStringSubmatch(strings.ToUpper(m.entry))
	if parts == nil { // wrapped before its type
		parts = mt940Entry.FindStringSubmatch(strings.ToUpper(m.entry + strings.Join(m.more, "")))
	}
	if parts == nil {
		return errors.New("field :61: lacks its date, D or C, amount or type: download the file again")
	}
	date, mark, kind := parts[1], parts[2], parts[4]
	ours, _, _ := strings.Cut(parts[5], "//")
	code, purpose, structured := purposeOf(strings.ToUpper(strings.Join(m.details, "")))
	isCode := func(codes ...string) bool { return slices.Contains(codes, code) }
	id := placeID(date+":"+m.statement, m.entries, m.account, m.opening, m.entry)
	row := payments.Row{Key: endToEndID(purpose), Object: id, State: booking{
		credit:    mark == "C",
		collected: kind == "DDT" || isCode("171", "174"),
		returned:  mark[0] == 'R' || kind == "RTI" || isCode("108", "109", "159") || strings.Contains(purpose, "/RTRN/"),
		fee:       kind == "CHG" || kind == "COM" || isCode("808"),
	}.state(), Amount: m.amount(parts[3])}
	if row.Key == "" && (isCode("191", "192") || strings.Contains(purpose, "/PREF/")) {
		m.Gap = batchGap
	}
	row.Refer(ours)
	row.Refer(purpose)
	if !structured && row.Key == "" { // a line may end with a word, or inside one
		row.Refer(strings.Join(m.details, " "))
	}
	return m.emit(row)
}

// amount returns the instructed amount if the bank gives it, and else the booked one.
func (m *mt940Reader) amount(booked string) payments.Amount {
	text := strings.ToUpper(m.entry + strings.Join(m.more, "") + " " + strings.Join(m.details, ""))
	var instructed payments.Amount
	if original := mt940Original.FindStringSubmatch(text); original != nil {
		instructed = bankAmountOf(original[2], original[1])
	}
	var code string
	if balance := mt940Balance.FindStringSubmatch(strings.ToUpper(m.opening)); balance != nil {
		code = balance[1]
	}
	return ordered(instructed, bankAmountOf(booked, code), strings.Contains(text, "/CHGS/"))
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
	id = strings.Join(strings.Fields(id), "")
	if len(id) > payments.ShortestReference && payments.IsReference(id[:payments.ShortestReference]) {
		return id[:payments.ShortestReference]
	}
	return provided(id)
}
