package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
)

// cents is what each order costs.
const cents = 12_00

// sdk stands in for a provider's SDK: it uses the given HTTP client, and is unaware of oncebox.
type sdk struct {
	client *http.Client
	url    string
}

// charge returns the status of the payment. As with real SDKs, no error does not mean that it is paid.
func (s sdk) charge(ctx context.Context, order, reference string) (status string, err error) {
	return s.post(ctx, map[string]any{"amount": cents, "currency": "EUR", "intent": order, "reference": reference})
}

// find returns the ID of the payment with this reference, or "" if there is none. The fakes list only payments that
// have succeeded. Real providers also list others, so read the status there.
func (s sdk) find(ctx context.Context, reference string) (id string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+"?reference="+reference, nil)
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
	_, err := s.post(ctx, map[string]any{"amount": cents, "currency": "EUR", "intent": order, "EndToEndId": endToEndID})
	return err
}

func (s sdk) post(ctx context.Context, document map[string]any) (status string, err error) {
	body, err := json.Marshal(document)
	if err != nil {
		return "", err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/json")
	answer, err := s.client.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	var payment struct{ Status string }
	err = json.NewDecoder(answer.Body).Decode(&payment)
	if answer.StatusCode >= http.StatusMultipleChoices {
		return "", fmt.Errorf("payments answers %s", answer.Status)
	}
	return payment.Status, err
}
