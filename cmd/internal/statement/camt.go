package statement

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/text/encoding/unicode"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// Limits of the nesting depth and of an element's name. camt needs less than half of each.
const (
	maxElements  = 64
	maxNameBytes = 128
)

// camtReader reads any version of ISO 20022 camt.052, .053 and .054. An entry (Ntry) is a booking; its common fields
// precede its transactions (TxDtls).
type camtReader struct {
	*reader
	path               []string
	value              []byte
	page               string // of the message
	statement          camtStatement
	balance            camtBalance
	details            int // of the entry
	announced          int // transactions of the entry, if it is a batch
	entry, transaction camtFacts
	inTransaction      bool
	// first is the entry's first transaction, until it is known whether the entry's amount is its own.
	first *camtFacts
	code  string // the attribute Ccy of the element
}

// camtStatement is what tells a statement from others, and is the same in each download.
type camtStatement struct {
	id, number, page, account, currency, opening string
	entries                                      int
}

// camtBalance is a balance (Bal) of a statement.
type camtBalance struct{ kind, amount, direction, date string }

// camtFacts are those of an entry, or of a transaction together with its entry's.
type camtFacts struct {
	booking
	direction, status string
	key, uetr, id     string
	amount, date, ref string // of the entry
	text              []string
	position          int // among the transactions of the entry
	money             camtMoney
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
			c.code = currencyOf(token)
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
	if len(c.path) == maxElements || len(name) > maxNameBytes {
		return errBrokenXML
	}
	c.path, c.value = append(c.path, name), c.value[:0]
	switch name {
	case "BkToCstmrAcctRpt", "BkToCstmrAcctRptV01":
		c.Format = "camt.052"
	case "BkToCstmrStmt", "BkToCstmrStmtV01":
		c.Format = "camt.053"
	case "BkToCstmrDbtCdtNtfctn", "BkToCstmrDbtCdtNtfctnV01":
		c.Format = "camt.054"
	case "GrpHdr":
		c.page = ""
	case "Stmt", "Ntfctn", "Rpt":
		c.beginRow()
		c.statement = camtStatement{page: c.page}
	case "Bal":
		c.balance = camtBalance{}
	case "Ntry":
		c.beginRow()
		c.entry, c.details, c.announced = camtFacts{}, 0, 0
		c.statement.entries++
		if c.first != nil {
			return errBrokenXML // an entry within an entry
		}
	case "TxDtls":
		c.beginRow()
		c.transaction, c.inTransaction = c.entry, true
		c.details++
		c.transaction.position, c.transaction.money = c.details, camtMoney{}
		c.transaction.text = slices.Clone(c.entry.text[:min(len(c.entry.text), 1)])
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
		if c.details == 1 && c.first == nil && slices.Contains(c.path, "Ntry") {
			c.first = new(c.transaction)
			return nil
		}
		if err := c.bookFirst(); err != nil {
			return err
		}
		return c.book(c.transaction)
	case name == "Ntry":
		if c.announced > c.details {
			c.Gap = batchGap
		}
		if c.details == 0 {
			return c.book(c.entry)
		}
		return c.bookFirst()
	case name == "Bal":
		// Only the opening balance: the others change while the day's report grows.
		if b := c.balance; b.kind == "opbd" || b.kind == "prcd" {
			c.statement.opening = b.amount + b.direction + b.date
		}
	case last > 0:
		c.note(c.path[last-1], name)
		c.notePlace(name)
		c.noteMoney(c.path[last-1], name)
	}
	c.value = c.value[:0]
	return nil
}

// note stores the value of an element, if it is relevant.
func (c *camtReader) note(parent, name string) {
	facts, value := &c.entry, func() string { return clip(tidy(string(c.value))) }
	if c.inTransaction {
		facts = &c.transaction
	}
	switch parent + "/" + name {
	case "Ntry/CdtDbtInd", "TxDtls/CdtDbtInd":
		facts.direction = fold(value())
	case "Ntry/Sts", "Sts/Cd":
		facts.status = cmp.Or(facts.status, fold(value()))
	case "Ntry/RvslInd":
		facts.returned = facts.returned || truths.of(value()).state != payments.Declined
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
	case "RmtInf/Ustrd", "CdtrRefInf/Ref", "CdtrRefInf/CdtrRef", "Ntry/AddtlNtryInf":
		facts.text = append(facts.text, value())
	case "Btch/NbOfTxs":
		count, _ := strconv.Atoi(value())
		c.announced += count
	}
}

// notePlace stores the value of an element, if it is part of the id of an entry that has no AcctSvcrRef.
func (c *camtReader) notePlace(name string) {
	var into *string
	parent, within := c.path[len(c.path)-1], func(outer string) bool { return slices.Contains(c.path, outer) }
	switch parent + "/" + name {
	case "Stmt/Id", "Ntfctn/Id", "Rpt/Id":
		into = &c.statement.id
	case "Stmt/ElctrncSeqNb", "Ntfctn/ElctrncSeqNb", "Rpt/ElctrncSeqNb":
		into = &c.statement.number
	case "MsgPgntn/PgNb":
		into = &c.page
	case "StmtPgntn/PgNb", "NtfctnPgntn/PgNb", "RptPgntn/PgNb":
		into = &c.statement.page
	case "Id/IBAN", "Othr/Id", "Id/BBAN", "PrtryAcct/Id":
		if within("Acct") && !within("Ownr") && !within("Svcr") {
			into = &c.statement.account
		}
	case "Acct/Ccy":
		into = &c.statement.currency
	case "CdOrPrtry/Cd", "Tp/Cd":
		if within("Bal") {
			c.balance.kind = fold(string(c.value))
		}
	case "Bal/Amt":
		into = &c.balance.amount
	case "Bal/CdtDbtInd":
		into = &c.balance.direction
	case "Dt/Dt", "Dt/DtTm":
		into = &c.balance.date
	case "Ntry/Amt":
		into = &c.entry.amount
	case "BookgDt/Dt", "BookgDt/DtTm":
		into = &c.entry.date
	case "Ntry/NtryRef":
		into = &c.entry.ref
	}
	if into != nil {
		*into = clip(tidy(string(c.value)))
	}
}

func (c *camtReader) bookFirst() error {
	first := c.first
	if first == nil {
		return nil
	}
	c.first = nil
	return c.book(*first)
}

func (c *camtReader) book(facts camtFacts) error {
	if facts.credit = facts.direction == "crdt"; !facts.credit && facts.direction != "dbit" {
		return errors.New("an entry does not say by CdtDbtInd whether it is a debit: download the file again")
	}
	row := payments.Row{Key: cmp.Or(facts.key, facts.uetr), Object: facts.id, State: facts.state(), Amount: c.moneyOf(facts)}
	if row.Object == "" {
		s := c.statement
		row.Object = placeID(s.id, s.entries, s.account, s.currency, s.number, s.page, s.opening, facts.ref, facts.date, facts.direction, facts.amount)
	}
	if facts.position > 1 && facts.id == c.entry.id {
		row.Object += "/" + strconv.Itoa(facts.position)
	}
	switch {
	case row.State != payments.Done, facts.status == "book":
	case facts.status == "pdng", facts.status == "futr", facts.status == "info":
		row.State = payments.Pending
	default:
		row.State = payments.Unclear
	}
	row.Refer(strings.Join(facts.text, " "))
	row.Refer(strings.Join(facts.text, ""))
	return c.emit(row)
}
