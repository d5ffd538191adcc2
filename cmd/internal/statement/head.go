package statement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// head is a table's header. It records the first error of any column lookup.
type head struct {
	typed cells
	names []string // folded, without empty ones at the end
	width int      // with those
	key   int
	err   error
}

func newHead(typed cells) *head {
	h := &head{typed: typed.trimmed(), width: len(typed)}
	for _, name := range h.typed {
		h.names = append(h.names, fold(name))
	}
	return h
}

// has reports whether there is a column of any of the names.
func (h *head) has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return name != "" && slices.Contains(h.names, fold(name)) })
}

// find returns the column of the first name that is there, or -1.
func (h *head) find(names ...string) int {
	for _, name := range names {
		folded := fold(name)
		if at := slices.Index(h.names, folded); at >= 0 {
			if slices.Contains(h.names[at+1:], folded) {
				h.err = cmp.Or(h.err, fmt.Errorf("names two columns %s: remove or rename one", name))
			}
			return at
		}
	}
	return -1
}

// need is find for a column without which rows would be misread.
func (h *head) need(names ...string) int {
	at := h.find(names...)
	if at < 0 {
		h.err = cmp.Or(h.err, fmt.Errorf("has no column %q: export it with that one", names[0]))
	}
	return at
}

// chosen returns the column that the user named, or else one with a usual name.
func (h *head) chosen(named string, usual ...string) int {
	if named != "" {
		return h.need(named)
	}
	return h.find(usual...)
}

// money is the columns of an amount and of its currency; -1 for one that is not there.
type money struct{ amount, currency int }

// money returns the columns that the user named, or else those with the usual names.
func (r *reader) money(h *head, amounts, currencies []string) money {
	column := func(named string, usual []string) int {
		if named != "" {
			return h.need(named)
		}
		return h.optional(usual...)
	}
	return money{column(r.named.Amount, amounts), column(r.named.Currency, currencies)}
}

// optional is find for a column without which the table can be read. One that is there twice counts as missing.
func (h *head) optional(names ...string) int {
	probe := head{names: h.names}
	if at := probe.find(names...); probe.err == nil {
		return at
	}
	return -1
}

// matching returns the columns whose folded names fit.
func (h *head) matching(fits func(name string) bool) (columns []int) {
	for at, name := range h.names {
		if fits(name) {
			columns = append(columns, at)
		}
	}
	return columns
}

// is reports whether a row repeats the header, as in concatenated files.
func (h *head) is(row cells) bool { return slices.Equal(row.trimmed(), h.typed) }

// isReordered reports whether a row has the names of the first columns, anywhere.
func (h *head) isReordered(row cells) bool {
	return len(h.typed) > 1 && slices.Contains(row, h.typed[0]) && slices.Contains(row, h.typed[1])
}

// layoutOf returns the layout of the first format that recognises the header, that of a plain table, or nil.
func (r *reader) layoutOf(h *head, formats ...func(*head) *layout) (form *layout) {
	if r.named.Object == "" && r.named.Status == "" && !h.has("took_effect") {
		for _, format := range formats {
			if form = format(h); form != nil {
				break
			}
		}
	}
	if form == nil || h.err != nil && h.has("idempotency_key") {
		if !h.has(cmp.Or(r.named.Key, "idempotency_key"), r.named.Reference) {
			return nil
		}
		h.err = nil
		form = r.plain(h)
	} else if h.err != nil {
		h.err = fmt.Errorf("%w; if it is another table, name its columns by --reference-column and --status-column", h.err)
	}
	h.key = h.chosen(r.named.Key, "idempotency_key")
	if r.named.Reference != "" {
		form.references = []int{h.need(r.named.Reference)}
	}
	if h.key < 0 && len(form.references) == 0 {
		h.err = cmp.Or(h.err, fmt.Errorf("has no column for references: export it with %s, or name one by --reference-column", form.wanted))
	}
	r.Format, r.Keyed, r.Lags = form.format, r.Keyed || h.key >= 0, form.lags
	return form
}

// shortestKey is the length of the part of a key or reference that banks keep.
const shortestKey = 16

// namesPayment reports whether a row has room for a key or a reference, which a line with a sum has not.
func (h *head) namesPayment(form *layout, row cells) bool {
	return len(row.at(h.key)) >= shortestKey || slices.ContainsFunc(form.references, func(column int) bool { return len(row.at(column)) >= shortestKey })
}

func (h *head) row(form *layout, values cells) (payments.Row, error) {
	row, err := form.row(values)
	row.Key = values.at(h.key)
	for _, column := range form.references {
		row.Refer(values.at(column))
	}
	return row, err
}
