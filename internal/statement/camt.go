package statement

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"golang.org/x/text/encoding/unicode"
)

// maxElements limits the nesting depth. camt needs a quarter of it.
const maxElements = 64

// camtReader reads any version of ISO 20022 camt.052, .053 and .054. An entry (Ntry) is a booking; its common fields
// precede its transactions (TxDtls).
type camtReader struct {
	*reader
	path               []string
	value              []byte
	statement          string
	entries, details   int // of the file, of the entry
	announced          int // transactions of the entry, if it is a batch
	entry, transaction camtFacts
	inTransaction      bool
}

// camtFacts are those of an entry, or of a transaction together with its entry's.
type camtFacts struct {
	booking
	direction, status string
	key, uetr, id     string
	text              []string
}

var errBrokenXML = errors.New("XML breaks off, or is not valid: download the file again")

func (r *reader) camt() error {
	// All relevant values are ASCII, so other characters of a code page may be replaced.
	decoder := xml.NewDecoder(unicode.UTF8.NewDecoder().Reader(r.in))
	decoder.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	c := &camtReader{reader: r}
	r.Keyed, r.Bank = true, true
	for {
		token, err := decoder.RawToken()
		switch {
		case r.Format == "" && (err != nil || decoder.InputOffset() > MaxRowBytes/4):
			return errors.New("it is XML or HTML, but no valid camt.053 or camt.054: download one of these, or CSV")
		case errors.Is(err, io.EOF) && len(c.path) == 0:
			return nil
		case err != nil:
			err = errBrokenXML // the decoder's error quotes the input
		}
		switch token := token.(type) {
		case xml.StartElement:
			err = c.begin(token.Name.Local)
		case xml.CharData:
			c.value = append(c.value, token...)
		case xml.EndElement:
			err = c.end(token.Name.Local)
		}
		if err != nil && r.Format != "" {
			line, _ := decoder.InputPos()
			return fmt.Errorf("line %d: %w", line, err)
		}
	}
}

func (c *camtReader) begin(name string) error {
	if len(c.path) == maxElements {
		return errBrokenXML
	}
	c.path, c.value = append(c.path, name), c.value[:0]
	switch name {
	case "BkToCstmrAcctRpt":
		c.Format = "camt.052"
	case "BkToCstmrStmt":
		c.Format = "camt.053"
	case "BkToCstmrDbtCdtNtfctn":
		c.Format = "camt.054"
	case "Stmt", "Ntfctn", "Rpt":
		c.beginRow()
	case "Ntry":
		c.beginRow()
		c.entry, c.details, c.announced = camtFacts{}, 0, 0
		c.entries++
	case "TxDtls":
		c.beginRow()
		c.transaction, c.inTransaction = c.entry, true
		c.details++
	}
	return nil
}

func (c *camtReader) end(name string) error {
	last := len(c.path) - 1
	if last < 0 || c.path[last] != name {
		return errBrokenXML
	}
	c.path = c.path[:last]
	switch {
	case name == "TxDtls":
		c.inTransaction = false
		return c.book(c.transaction)
	case name == "Ntry":
		if c.announced > c.details {
			c.Gap = batchGap
		}
		if c.details == 0 {
			return c.book(c.entry)
		}
	case last > 0:
		c.note(c.path[last-1], name)
	}
	c.value = c.value[:0]
	return nil
}

// note stores the value of an element, if it is relevant.
func (c *camtReader) note(parent, name string) {
	facts, value := &c.entry, func() string { return tidy(string(c.value)) }
	if c.inTransaction {
		facts = &c.transaction
	}
	switch parent + "/" + name {
	case "Stmt/Id", "Ntfctn/Id", "Rpt/Id":
		c.statement = value()
	case "Ntry/CdtDbtInd", "TxDtls/CdtDbtInd":
		facts.direction = fold(value())
	case "Ntry/Sts", "Sts/Cd":
		facts.status = cmp.Or(facts.status, fold(value()))
	case "Ntry/RvslInd":
		facts.returned = facts.returned || truths.of(value()).state != Declined
	case "TxDtls/RtrInf":
		facts.returned = true
	case "Fmly/Cd":
		facts.collected = fold(value()) == "iddt"
	case "Fmly/SubFmlyCd":
		switch fold(value()) {
		case "rrtn", "updd", "rpcr", "prdd", "rcdd":
			facts.returned = true
		case "chrg", "fees", "comm":
			facts.fee = true
		}
	case "Ntry/AcctSvcrRef", "Refs/AcctSvcrRef":
		facts.id = cmp.Or(provided(value()), facts.id)
	case "Refs/EndToEndId":
		facts.key = provided(value())
	case "Refs/UETR":
		facts.uetr = value()
	case "RmtInf/Ustrd", "CdtrRefInf/Ref", "Ntry/AddtlNtryInf":
		facts.text = append(facts.text, value())
	case "Btch/NbOfTxs":
		count, _ := strconv.Atoi(value())
		c.announced += count
	}
}

func (c *camtReader) book(facts camtFacts) error {
	if facts.credit = facts.direction == "crdt"; !facts.credit && facts.direction != "dbit" {
		return errors.New("an entry does not say by CdtDbtInd whether it is a debit: download the file again")
	}
	row := Row{Key: cmp.Or(facts.key, facts.uetr), Object: facts.id, State: facts.state()}
	if row.Object == "" {
		row.Object = c.statement + "#" + strconv.Itoa(c.entries)
	}
	if c.details > 1 && facts.id == c.entry.id {
		row.Object += "/" + strconv.Itoa(c.details)
	}
	switch {
	case row.State != Done, facts.status == "book":
	case facts.status == "pdng", facts.status == "futr", facts.status == "info":
		row.State = Pending
	default:
		row.State = Unclear
	}
	row.refer(strings.Join(facts.text, " "))
	row.refer(strings.Join(facts.text, ""))
	return c.emit(row)
}
