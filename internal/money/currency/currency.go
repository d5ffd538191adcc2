// Package currency knows the codes and minor units of ISO 4217, and writes amounts without floating point.
package currency

import (
	"strconv"
	"strings"
)

// MaxExponent is the most decimals that a currency has.
const MaxExponent = 4

// Code returns text in capitals, or "" unless it is three letters.
func Code(text string) string {
	if len(text) != 3 || strings.ContainsFunc(text, func(r rune) bool { return (r < 'A' || r > 'Z') && (r < 'a' || r > 'z') }) {
		return ""
	}
	return strings.ToUpper(text)
}

// Exponent returns the number of decimals of a [Code], by ISO 4217 as published on 2026-01-01. It is 2 for a code that
// is not listed there. golang.org/x/text/currency has those of CLDR, which differ, as for IDR and IQD.
func Exponent(code string) int {
	switch code {
	case "BIF", "CLP", "DJF", "GNF", "ISK", "JPY", "KMF", "KRW", "PYG", "RWF", "UGX", "UYI", "VND", "VUV", "XAF", "XOF", "XPF":
		return 0
	case "BHD", "IQD", "JOD", "KWD", "LYD", "OMR", "TND":
		return 3
	case "CLF", "UYW":
		return 4
	}
	return 2
}

// Format writes value / 10^decimals and the code, as in "12.50 EUR". It has the decimals of the currency, and more only
// if they are not zero. decimals must be at least the currency's exponent.
func Format(value int64, decimals int, code string) string {
	digits, negative := strings.CutPrefix(strconv.FormatInt(value, 10), "-")
	digits = strings.Repeat("0", max(0, decimals+1-len(digits))) + digits
	point := len(digits) - decimals
	text := digits[:point]
	if end := max(point+Exponent(code), len(strings.TrimRight(digits, "0"))); end > point {
		text += "." + digits[point:end]
	}
	if negative {
		text = "-" + text
	}
	return text + " " + code
}
