package gate

import (
	"bytes"
	"crypto/x509"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// A CA bundle that is at most an hour old verifies the served certificate through five renewals.
func TestCertificates_TrustedBeforeServed(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		terms := Terms{Valid: 100 * time.Hour, Renew: 25 * time.Hour, Trusted: time.Hour}
		var cs certificates
		var bundles [][]byte // of each half hour
		served := map[string]bool{}
		for i := range 800 {
			var err error
			if cs, err = readCertificates(cs.data()).renewed(terms, "distlock-system"); err != nil {
				t.Fatal(err)
			}
			bundles = append(bundles, cs.bundle())
			c := cs.served(terms)
			served[string(c.cert)] = true
			for _, bundle := range bundles[max(0, i-2):] {
				trusted := x509.NewCertPool()
				trusted.AppendCertsFromPEM(bundle)
				if _, err := c.tls.Leaf.Verify(x509.VerifyOptions{Roots: trusted, DNSName: "distlock-gate.distlock-system.svc"}); err != nil {
					t.Fatalf("at %s: %v", time.Now(), err)
				}
			}
			<-time.After(terms.Trusted / 2)
		}
		if len(cs) > 2 || len(served) != 6 {
			t.Errorf("%d certificates are trusted, and %d were served", len(cs), len(served))
		}
	})
}

// Invalid data in the Secret is replaced with a certificate.
func TestCertificates_InvalidSecretIsReplaced(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		ended := made(t).data()
		<-time.After(2 * defaultTerms.Valid)
		good, now := made(t), time.Now()
		for name, data := range map[string]map[string][]byte{
			"nothing":               nil,
			"text":                  {"a.crt": []byte("x"), "a.key": []byte("y"), "note": []byte("z")},
			"a certificate, no key": {"a.crt": good[0].cert},
			"a key, no certificate": {"a.key": good[0].key},
			"expired long ago":      ended,
		} {
			renewed, err := readCertificates(data).renewed(defaultTerms, "distlock-system")
			if err != nil || len(renewed) != 1 || renewed.served(defaultTerms).ends.Before(now.Add(defaultTerms.Valid)) {
				t.Errorf("%s became %d certificates, error %v", name, len(renewed), err)
			}
		}
		<-time.After(time.Hour)
		if kept, err := readCertificates(good.data()).renewed(defaultTerms, "distlock-system"); err != nil || !bytes.Equal(kept.bundle(), good.bundle()) {
			t.Errorf("a good one was not kept, error %v", err)
		}
	})
}

func made(t *testing.T) certificates {
	t.Helper()
	cs, err := certificates(nil).renewed(defaultTerms, "distlock-system")
	fixture.Must(t, err)
	return cs
}
