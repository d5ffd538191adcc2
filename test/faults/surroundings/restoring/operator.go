package restoring

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// oncebox runs the command, and decodes its output unless into is nil. Differences and refusals of single items are no error.
func (h *history) oncebox(ctx context.Context, into any, args ...string) error {
	var out, said bytes.Buffer
	command := exec.CommandContext(ctx, h.Command, append(args, "--json")...)
	command.Env, command.Stdout, command.Stderr = append(os.Environ(), "ONCEBOX_POSTGRES_DSN="+h.Shop), &out, &said
	err := command.Run()
	var short bytes.Buffer
	_ = json.Compact(&short, out.Bytes()) // it stays empty
	_, _ = fmt.Fprintf(h, "$ oncebox %s\n%s%s\n", strings.Join(args, " "), &said, &short)
	if h.commands++; err != nil && short.Len() == 0 {
		return fmt.Errorf("oncebox %s: %w: %s", strings.Join(args, " "), err, &said)
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(out.Bytes(), into)
}

// recover restores after the provider's window, with --apply and bookings by hand.
func (h *history) recover(ctx context.Context) error {
	if err := h.oncebox(ctx, nil, "restore", "begin", "--why", "restored"); err != nil {
		return err
	}
	if err := h.rewind(ctx); err != nil {
		return err
	}
	if err := h.open(ctx); err != nil {
		return err
	}
	h.retryRequests(ctx)
	if err := h.awaitQuiet(ctx, false); err != nil {
		return unlessRestless(h, err)
	}
	if err := h.oncebox(ctx, nil, "restore", "end", "--why", "replayed"); err != nil {
		return err
	}
	return unlessRestless(h, h.decideAll(ctx))
}

// unlessRestless leaves a stall to the judge.
func unlessRestless(h *history, err error) error {
	if errors.Is(err, errRestless) {
		h.logger.Error(err.Error())
		return nil
	}
	return err
}

// waiting is what `oncebox stuck` would show. The operator looks at it without a command, so that only those which decide are counted.
type waiting struct{ records, letters, sagas, others int }

func (h *history) waiting(ctx context.Context) (w waiting, err error) {
	err = h.pool.QueryRow(ctx, `SELECT
		(SELECT count(*) FROM oncebox.idempotency_store WHERE status = 'FAILED' AND failure_class = 'indeterminate'),
		(SELECT count(*) FROM oncebox.dead_letter),
		(SELECT count(*) FROM oncebox.saga WHERE parked_at IS NOT NULL AND (status <> 'UNKNOWN' OR command = 'awaited')),
		(SELECT count(*) FROM oncebox.saga WHERE ended_at IS NULL) + (SELECT count(*) FROM oncebox.inbox_deferred) +
		(SELECT count(*) FROM oncebox.idempotency_store WHERE status = 'PROCESSING' AND (released OR locked_until < now()))`).Scan(&w.records, &w.letters, &w.sagas, &w.others)
	return w, err
}

// decideAll repeats the manual's last steps until nothing waits.
func (h *history) decideAll(ctx context.Context) error {
	var before waiting
	for end := time.Now().Add(h.Patience); time.Now().Before(end); {
		if err := h.awaitQuiet(ctx, true); err != nil {
			return err
		}
		now, err := h.waiting(ctx)
		switch {
		case err != nil, now == waiting{}:
			return err
		case now.records+now.sagas+now.others == 0: // they are booked
			return h.oncebox(ctx, nil, "dead", "drop", "--class", "indeterminate", "--forecast", "done", "--rate", "10000", "--why", "booked")
		}
		if err := h.decide(ctx, now, now == before); err != nil {
			return err
		}
		before = now
	}
	return nil
}

// decide is one round. stands means that the last one has changed nothing.
func (h *history) decide(ctx context.Context, now waiting, stands bool) (err error) {
	if now.records > 0 || now.sagas > 0 && !h.hasReconciled {
		if err := h.reconcile(ctx, stands); err != nil {
			return err
		}
	}
	h.retryRequests(ctx)
	if err := h.awaitQuiet(ctx, true); err != nil {
		return err
	}
	if now, err = h.waiting(ctx); err != nil || now.sagas == 0 {
		return err
	}
	return h.oncebox(ctx, nil, "saga", "retry", "--restored", "--why", "not refunded")
}

func (h *history) reconcile(ctx context.Context, stands bool) error {
	h.hasReconciled = true
	until, books := time.Now(), h.provider.Books()
	export, explained := filepath.Join(h.folder, "events.jsonl"), filepath.Join(h.folder, "explained.txt")
	if err := os.WriteFile(export, []byte(fakeprovider.StripeEvents(books)), 0o600); err != nil {
		return err
	}
	var report struct {
		Found []struct {
			What, Consumer string
			Objects        []string
			Resolved       bool
		}
		Unexplained []string
	}
	err := h.oncebox(ctx, &report, "reconcile", "--provider", "stripe-v1", "--export", export, "--until", until.UTC().Format(time.RFC3339Nano),
		"--since", "1h", "--release", payers, "--explained", explained, "--apply", "--why", "export")
	intentOf := func(object string) string {
		return books[slices.IndexFunc(books, func(one fakeprovider.Charge) bool { return one.ID == object })].Intent
	}
	for _, one := range report.Found {
		if err == nil && one.What == "unrecorded" && one.Resolved && (one.Consumer == "paying" || one.Consumer == "collecting") {
			_, err = h.pool.Exec(ctx, `INSERT INTO effect VALUES ($1, 'booked')`, intentOf(one.Objects[0]))
		}
	}
	if err != nil || !stands {
		return err
	}
	before, _ := os.ReadFile(explained) // it may be missing
	return os.WriteFile(explained, []byte(string(before)+"\n"+strings.Join(report.Unexplained, "\n")), 0o600)
}

// BuildCommand builds oncebox for a [Stage].
func BuildCommand(ctx context.Context) (path string, remove func(), err error) {
	folder, err := os.MkdirTemp("", "restoring")
	if err != nil {
		return "", nil, err
	}
	path, remove = filepath.Join(folder, "oncebox"), func() { _ = os.RemoveAll(folder) }
	if out, err := exec.CommandContext(ctx, "go", "build", "-o", path, "github.com/oncebox/oncebox/cmd/oncebox").CombinedOutput(); err != nil {
		remove()
		return "", nil, fmt.Errorf("build oncebox: %w: %s", err, out)
	}
	return path, remove, nil
}
