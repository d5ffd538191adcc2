package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// cents is what each order costs.
const cents = 12_00

// sdk stands in for a provider's SDK: it uses the given HTTP client, and is unaware of oncebox.
type sdk struct {
	client *http.Client
	url    string
}

func (s sdk) charge(ctx context.Context, order, reference string) error {
	return s.post(ctx, "/v1/payments", map[string]any{"amount": cents, "currency": "EUR", "intent": order, "reference": reference})
}

// find returns the ID of the payment with this reference, or "" if there is none.
func (s sdk) find(ctx context.Context, reference string) (id string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+"/v1/payments?reference="+reference, nil)
	if err != nil {
		return "", err
	}
	answer, err := s.client.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return "", fmt.Errorf("payments answers %s", answer.Status)
	}
	var found struct {
		Charges []struct{ ID string }
	}
	if err := json.NewDecoder(answer.Body).Decode(&found); err != nil || len(found.Charges) == 0 {
		return "", err
	}
	return found.Charges[0].ID, nil
}

func (s sdk) transfer(ctx context.Context, order, endToEndID string) error {
	return s.post(ctx, "/transfers", map[string]any{"amount": cents, "currency": "EUR", "intent": order, "EndToEndId": endToEndID})
}

func (s sdk) post(ctx context.Context, path string, document map[string]any) error {
	body, err := json.Marshal(document)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	answer, err := s.client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	_, _ = io.Copy(io.Discard, answer.Body) // so that the connection is used again
	if answer.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s answers %s", path, answer.Status)
	}
	return nil
}
