package design

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/dedup/provider"
)

const day = 24 * time.Hour

// Lasting formats a duration for readers: "7 days", "23 hours", "5 h 30 min", "30 s".
func Lasting(length time.Duration) string {
	whole := func(unit time.Duration) bool { return length >= unit && length%unit == 0 }
	switch {
	case length >= 2*day && whole(day):
		return fmt.Sprintf("%d days", length/day)
	case length == time.Hour:
		return "1 hour"
	case whole(time.Hour):
		return fmt.Sprintf("%d hours", length/time.Hour)
	case length == time.Minute:
		return "1 minute"
	case length < 2*time.Hour && whole(time.Minute):
		return fmt.Sprintf("%d minutes", length/time.Minute)
	case whole(time.Minute):
		return fmt.Sprintf("%d h %d min", length/time.Hour, length%time.Hour/time.Minute)
	case length < time.Second:
		return fmt.Sprintf("%d ms", length/time.Millisecond)
	}
	return fmt.Sprintf("%g s", math.Round(10*length.Seconds())/10)
}

// few is how many names a sentence can hold.
const few = 4

// these lists names of the program: "a, b and 12 others".
func these(names ...string) document.Text {
	items := make([]document.Text, 0, few+1)
	for _, name := range names {
		items = append(items, document.Textf("`%s`", name))
	}
	if len(items) > few+1 {
		items = append(items[:few], document.Textf("%d others", len(names)-few))
	}
	return and(items...)
}

// and lists texts: "a, b and c".
func and(items ...document.Text) (list document.Text) {
	for i, item := range items {
		switch {
		case i == 0:
			list = item
		case i < len(items)-1:
			list = document.Textf("%s, %s", list, item)
		default:
			list = document.Textf("%s and %s", list, item)
		}
	}
	return list
}

// called are the names of actions.
func called(actions []Action) (names []string) {
	for _, one := range actions {
		names = append(names, one.Name)
	}
	return names
}

// companies are providers as they call themselves, by what the names of their profiles begin with.
var companies = []struct{ begins, name string }{
	{"stripe", "Stripe"}, {"adyen", "Adyen"}, {"paypal", "PayPal"}, {"braintree", "Braintree"}, {"checkout.com", "Checkout.com"},
	{"square", "Square"}, {"gocardless", "GoCardless"}, {"worldline", "Worldline"}, {"mangopay", "Mangopay"}, {"truelayer", "TrueLayer"},
	{"qonto", "Qonto"}, {"bank-transfer", "the bank"},
}

// Company returns the company behind a profile, such as "Stripe" for "stripe-v1", or profile itself if it is unknown.
func Company(profile string) string {
	for _, one := range companies {
		if strings.HasPrefix(strings.ToLower(profile), one.begins) {
			return one.name
		}
	}
	return profile
}

// profiles are read for each call of each action.
var profiles = sync.OnceValue(provider.Profiles)

// Profile looks up a provider profile by its name. For a company's name, it returns the company's first profile.
func Profile(name string) (profile provider.Profile, known bool) {
	all := profiles()
	at := slices.IndexFunc(all, func(one provider.Profile) bool { return one.Name == name })
	if at < 0 {
		at = slices.IndexFunc(all, func(one provider.Profile) bool { return Company(one.Name) == Company(name) })
	}
	if at < 0 {
		return provider.Profile{}, false
	}
	return all[at], true
}

// EvenChance returns the number of random keys of that many bits at which a collision has a chance of 50%.
func EvenChance(bits int) float64 {
	return math.Sqrt(2 * math.Ln2 * math.Pow(2, float64(bits)))
}

// Rough formats a large number with two significant digits: "77,000", "5.1 billion".
func Rough(number float64) string {
	for _, one := range []struct {
		size float64
		name string
	}{{1e18, "billion billion"}, {1e15, "million billion"}, {1e12, "thousand billion"}, {1e9, "billion"}, {1e6, "million"}} {
		if number >= one.size {
			return fmt.Sprintf("%s %s", strconv.FormatFloat(twoDigits(number)/one.size, 'f', -1, 64), one.name)
		}
	}
	if rounded := int(twoDigits(number)); rounded >= 1000 {
		return fmt.Sprintf("%d,%03d", rounded/1000, rounded%1000)
	}
	return strconv.Itoa(int(twoDigits(number)))
}

func twoDigits(number float64) float64 {
	unit := math.Pow(10, max(0, math.Floor(math.Log10(max(number, 1)))-1))
	return math.Round(number/unit) * unit
}

// count is a small number in words.
func count(number int) string {
	words := []string{"no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten"}
	if number < len(words) {
		return words[number]
	}
	return strconv.Itoa(number)
}

// capital begins a sentence.
func capital(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:]
}
