package hygiene

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"
)

// forms are the texts by which a secret can be known: as it is, which is also its form in a URL or in
// JSON if it has only letters and digits, and as programs print and encode bytes.
func forms(secret []byte) []string {
	plain := hex.EncodeToString(secret)
	decimal := strings.Trim(fmt.Sprintf("%d", secret), "[]")
	literal := strings.TrimSuffix(strings.TrimPrefix(fmt.Sprintf("%#v", secret), "[]byte{"), "}")
	all := []string{
		string(secret), plain, strings.ToUpper(plain), fmt.Sprintf("% x", secret), decimal,
		strings.ReplaceAll(decimal, " ", ","), literal,
		percented(plain), percented(strings.ToUpper(plain)),
	}
	return append(all, inBase64(secret)...)
}

// percented is how a URL has bytes that it can't have as they are.
func percented(digits string) string {
	var text strings.Builder
	for i := 0; i < len(digits); i += 2 {
		text.WriteString("%" + digits[i:i+2])
	}
	return text.String()
}

// inBase64 is the secret as it is inside a longer text, at each of the three places in a group of bytes.
// The characters at both ends, which depend on what is beside it, are left out.
func inBase64(secret []byte) []string {
	var all []string
	for _, alphabet := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
		for before := range 3 {
			text := alphabet.EncodeToString(append(make([]byte, before), secret...))
			begin := []int{0, 2, 3}[before]
			end := len(text)
			if (before+len(secret))%3 != 0 {
				end--
			}
			all = append(all, text[begin:end])
		}
	}
	return all
}
