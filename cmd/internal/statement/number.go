package statement

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/oncebox/oncebox/internal/money/currency"
	"github.com/oncebox/oncebox/internal/repair/payments"
)

// number is an amount as a table writes it, without its sign.
type number struct {
	// value is in units of 10^-[payments.Decimals].
	value int64
	// code is the currency, if the text names it.
	code string
	// around is the text before and after the digits.
	around string
	// mark is the decimal mark that the text shows or implies, or zero.
	mark byte
	// ambiguous means that mark may also separate thousands, as in 1,250.
	ambiguous bool
}

// maxNumberBytes is ample for 19 digits, their separators and a currency.
const maxNumberBytes = 64

// numberOf reads 1012.5, -1.012,50, (1 012,50 €), CHF 1'012.50 and 10,12,500.
func numberOf(text string) (n number, ok bool) {
	first, last := strings.IndexFunc(text, isDigit), strings.LastIndexFunc(text, isDigit)
	if first < 0 || len(text) > maxNumberBytes {
		return n, false
	}
	if first > 0 && isMark(text[first-1]) {
		first--
	}
	n.around = text[:first] + " " + strings.TrimLeft(text[last+1:], ".,")
	if n.code, ok = codeAround(n.around); !ok {
		return n, false
	}
	whole, fraction := strings.ReplaceAll(text[first:last+1], "’", "'"), ""
	if at := strings.LastIndexAny(whole, ".,"); at >= 0 && strings.IndexByte(whole, whole[at]) == at {
		n.mark, whole, fraction = whole[at], whole[:at], whole[at+1:]
		n.ambiguous = len(fraction) == 3 && len(whole) > 0 && len(whole) <= 3 && whole[0] != '0'
	} else if at >= 0 {
		n.mark = '.' + ',' - whole[at]
	}
	if whole, ok = ungrouped(whole); ok {
		n.value, ok = scaled(whole, fraction)
	}
	return n, ok
}

func (n number) negative() bool { return strings.ContainsAny(n.around, "-−–(") }

// fits reports whether the code or the symbol in the text can stand for a currency. Few symbols name only one.
func (n number) fits(code string) bool {
	code = strings.ToUpper(code)
	switch {
	case code == "":
		return true
	case n.code != "":
		return n.code == code
	case strings.Contains(n.around, "€"):
		return code == "EUR"
	case strings.Contains(n.around, "£"):
		return strings.HasSuffix(code, "P") || code == "SDG"
	case strings.Contains(n.around, "¥"):
		return code == "JPY" || code == "CNY"
	case strings.Contains(n.around, "$"):
		return !slices.Contains([]string{"EUR", "GBP", "JPY", "CNY", "CHF", "INR", "SEK", "NOK", "DKK", "PLN", "CZK"}, code)
	}
	return true
}

func isDigit(r rune) bool  { return r >= '0' && r <= '9' }
func notDigit(r rune) bool { return !isDigit(r) }
func isMark(b byte) bool   { return b == '.' || b == ',' }

// codeAround returns the currency code in the text around a number, which may also have a sign and a currency symbol.
func codeAround(text string) (code string, ok bool) {
	symbol := false
	letters := strings.Map(func(r rune) rune {
		if symbol = symbol || unicode.Is(unicode.Sc, r); unicode.Is(unicode.Sc, r) || strings.ContainsRune(" +-−–()'", r) {
			return -1
		}
		return r
	}, text)
	code = currency.Code(letters)
	return code, letters == "" || code != "" || symbol && len(letters) < 3 // as in US$
}

// ungrouped removes the separators of thousands, or of lakhs.
func ungrouped(whole string) (digits string, ok bool) {
	at := strings.IndexFunc(whole, notDigit)
	if at < 0 {
		return whole, true
	}
	groups := strings.Split(whole, whole[at:at+1])
	ok = at >= 1 && at <= 3 && whole[0] != '0' && strings.IndexByte(".,' ", whole[at]) >= 0 && len(groups[len(groups)-1]) == 3
	for _, group := range groups[1:] {
		ok = ok && (len(group) == 2 || len(group) == 3)
	}
	return strings.Join(groups, ""), ok
}

// scaled joins the digits before and after a decimal mark. It fails if they do not fit exactly.
func scaled(whole, fraction string) (value int64, ok bool) {
	fraction = strings.TrimRight(fraction, "0")
	if len(fraction) > payments.Decimals || strings.ContainsFunc(whole+fraction, notDigit) {
		return 0, false
	}
	value, err := strconv.ParseInt(whole+fraction+strings.Repeat("0", payments.Decimals-len(fraction)), 10, 64)
	return value, err == nil
}
