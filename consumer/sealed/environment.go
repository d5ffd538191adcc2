package sealed

import (
	"errors"
	"fmt"
	"os"
)

// DefaultVariable is the environment variable that holds the keyset.
const DefaultVariable = "ONCEBOX_ANSWER_KEYS"

// maxNameBytes is longer than a variable name and shorter than a keyset.
const maxNameBytes = 100

// FromEnvironment reads the keyset from the environment variable of that name; an empty name
// is [DefaultVariable]. Errors name the variable and never show its value.
func FromEnvironment(variable string) (*Keys, error) {
	if variable == "" {
		variable = DefaultVariable
	}
	if len(variable) > maxNameBytes {
		return nil, errors.New("the name of the variable is too long; pass the name, not the keyset")
	}
	text := os.Getenv(variable)
	if text == "" {
		return nil, fmt.Errorf("%s is not set; it holds the keys that encrypt what is stored: put there what `oncebox keyset new` prints", variable)
	}
	keys, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", variable, err)
	}
	return keys, nil
}
