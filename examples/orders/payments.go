package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// payFunc charges an amount. For a repeated idempotency key, it returns the first charge instead.
type payFunc func(ctx context.Context, idempotencyKey string, cents int) (chargeID string, err error)

// pretendToPay lets the example run without a payment service.
func pretendToPay(ctx context.Context, idempotencyKey string, _ int) (string, error) {
	return "charge-" + idempotencyKey, ctx.Err()
}

// payAt calls the payment service at a URL. Replace it with your provider's client.
func payAt(url string) payFunc {
	client := &http.Client{Timeout: 30 * time.Second}
	return func(ctx context.Context, idempotencyKey string, cents int) (string, error) {
		body := fmt.Sprintf(`{"cents": %d}`, cents)
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
		if err != nil {
			return "", err
		}
		request.Header.Set("Content-Type", "application/json")
		request.Header.Set("Idempotency-Key", idempotencyKey)
		response, err := client.Do(request)
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		if response.StatusCode >= 300 {
			return "", fmt.Errorf("the payment service responded with %s", response.Status)
		}
		var charge struct{ ID string }
		err = json.NewDecoder(response.Body).Decode(&charge)
		if err == nil && charge.ID == "" {
			err = errors.New("the payment service responded without a charge ID")
		}
		return charge.ID, err
	}
}
