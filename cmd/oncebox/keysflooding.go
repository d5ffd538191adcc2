package main

import (
	"context"

	"github.com/spf13/cobra"
)

// scopeView is a scope that uses many new keys.
type scopeView struct {
	Consumer string `json:"consumer"`
	Scope    string `json:"scope"`
	Keys     int    `json:"keys_a_minute"`
}

func floodingCommand() *cobra.Command {
	var limit int
	command := &cobra.Command{
		Use: "flooding", Short: "List the scopes that use the most new keys", Args: noArguments,
		Long: "List the scopes that use the most new keys: tenants, users or accounts, as the consumer defines\n" +
			"them. The count is for each scope's latest active minute within the last hour. It covers leased\n" +
			"consumers with a NewKeys limit.",
	}
	command.Flags().IntVar(&limit, "limit", 20, "maximum number of scopes to list, up to 1000")
	return reads(command, func(ctx context.Context, s *session, _ []string) error {
		if limit < 1 || limit > 1000 {
			return wrongUse("--limit is from 1 to 1000")
		}
		busy, err := s.store.BusiestScopes(ctx, limit)
		if err != nil {
			return err
		}
		views, rows := []scopeView{}, table{{"CONSUMER", "SCOPE", "KEYS A MINUTE"}}
		for _, one := range busy {
			views = append(views, scopeView{one.Consumer, one.Scope, one.Keys})
			rows = append(rows, []any{one.Consumer, one.Scope, one.Keys})
		}
		return s.print(views, rows)
	})
}
