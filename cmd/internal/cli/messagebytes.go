package cli

import (
	"os"
	"strconv"

	"github.com/spf13/cobra"
)

// MessageBytesVariable holds the MaxMessageBytes of the services, if they have raised it.
const MessageBytesVariable = "ONCEBOX_MAX_MESSAGE_BYTES"

const messageBytesFlag = "max-message-bytes"

// MessageBytesFlag adds --max-message-bytes to a command that redrives letters or forecasts that, and to those below it.
func MessageBytesFlag(command *cobra.Command) {
	command.PersistentFlags().Int(messageBytesFlag, 0,
		"largest message to send: your services' MaxMessageBytes (default $"+MessageBytesVariable+", or 1000000)")
}

// MessageBytesOf returns the limit that the flag or the variable sets, or else 0.
func MessageBytesOf(command *cobra.Command) (int, error) {
	if limit, _ := command.Flags().GetInt(messageBytesFlag); limit != 0 {
		return limit, nil
	}
	text := os.Getenv(MessageBytesVariable)
	if text == "" {
		return 0, nil
	}
	limit, err := strconv.Atoi(text)
	if err != nil {
		return 0, WrongUse("%s is not a number of bytes, as in 26214400", MessageBytesVariable)
	}
	return limit, nil
}
