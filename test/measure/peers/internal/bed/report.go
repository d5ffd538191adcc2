package bed

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// Describe names the servers, the machine and the clients, in a line without its end.
func (b *Bed) Describe(ctx context.Context, partitions int) (string, error) {
	var postgres, fsync, locks string
	err := b.Admin.QueryRow(ctx, `
SELECT split_part(current_setting('server_version'), ' ', 1), current_setting('fsync'), current_setting('max_locks_per_transaction')`).Scan(&postgres, &fsync, &locks)
	if err != nil {
		return "", err
	}
	kafka := "Kafka"
	if versions, err := b.cluster.ApiVersions(ctx); err == nil {
		for _, one := range versions {
			kafka += " " + strings.TrimPrefix(one.VersionGuess(), "v")
			break
		}
	}
	return fmt.Sprintf("%s, %d partitions → Postgres %s, fsync %s, max_locks_per_transaction %s. %d cores on %s/%s. %s%s.",
		kafka, partitions, postgres, fsync, locks, runtime.NumCPU(), runtime.GOOS, runtime.GOARCH, runtime.Version(), clients()), nil
}

// clients are the versions of what is compared.
func clients() (text string) {
	built, _ := debug.ReadBuildInfo()
	for _, module := range built.Deps {
		if module.Path == "github.com/ThreeDotsLabs/watermill-kafka/v3" || module.Path == "github.com/IBM/sarama" {
			text += ", " + strings.TrimSuffix(module.Path[strings.Index(module.Path, "/")+1:], "/v3") + " " + module.Version
		}
	}
	return text
}

// Median returns that of a figure of each element; the higher one of two. It panics if there are none.
func Median[T any, V float64 | time.Duration](all []T, of func(T) V) V {
	values := make([]V, len(all))
	for i, one := range all {
		values[i] = of(one)
	}
	slices.Sort(values)
	return values[len(values)/2]
}
