package repair

import "time"

// commandLine builds the arguments of an action. Each method adds a flag, unless its value is the command's default.
type commandLine []string

func (l commandLine) on(flag string, isOn bool) commandLine {
	if !isOn {
		return l
	}
	return append(l, flag)
}

func (l commandLine) text(flag, value string) commandLine {
	if value == "" {
		return l
	}
	return append(l, flag, value)
}

func (l commandLine) instant(flag string, value time.Time) commandLine {
	if value.IsZero() {
		return l
	}
	return append(l, flag, value.UTC().Format(time.RFC3339Nano))
}

// duration takes zero for the default, and a negative value for no time at all.
func (l commandLine) duration(flag string, value time.Duration) commandLine {
	if value == 0 {
		return l
	}
	return append(l, flag, max(value, 0).String())
}
