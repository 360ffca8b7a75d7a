package gate

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	certutil "k8s.io/client-go/util/cert"

	"github.com/distlock-dev/distlock/config/policy"
)

// Terms are how long the certificates of a webhook are good for.
//
// Each certificate comes with an authority of its own. So that no request is refused when a
// certificate is renewed, API servers trust the new one first, and it is served later. They
// trust the old one until it ends.
type Terms struct {
	// Valid is how long after its making a certificate ends.
	Valid time.Duration
	// Renew is how long before the end of the last one a new one is made.
	Renew time.Duration
	// Trusted is how long a new one is trusted before it is served. All API servers and
	// replicas must have learned of it by then.
	Trusted time.Duration
}

// usual are the terms unless a test sets others.
var usual = Terms{Valid: 365 * 24 * time.Hour, Renew: 90 * 24 * time.Hour, Trusted: time.Hour}

// skew is how far behind the clock of an API server may be: so long before its making a
// certificate begins.
const skew = time.Hour

// certificate is one of the webhook's, with its key.
type certificate struct {
	tls  tls.Certificate
	made time.Time
	ends time.Time
	cert []byte // PEM, with its authority's
	key  []byte // PEM
}

// newCertificate makes one for the webhook's Service, and for this machine, where the
// controller runs beside the API server.
func newCertificate(terms Terms, namespace string) (*certificate, error) {
	cert, key, err := certutil.GenerateSelfSignedCertKeyWithOptions(certutil.SelfSignedCertKeyOptions{
		Host:         policy.WebhookName + "." + namespace + ".svc",
		AlternateDNS: []string{"localhost"},
		AlternateIPs: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
		MaxAge:       skew + terms.Valid,
	})
	if err != nil {
		return nil, err
	}
	return readCertificate(cert, key)
}

func readCertificate(cert, key []byte) (*certificate, error) {
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, err
	}
	return &certificate{tls: pair, made: pair.Leaf.NotBefore.Add(skew), ends: pair.Leaf.NotAfter, cert: cert, key: key}, nil
}

// certificates are those of the webhook, the oldest first.
type certificates []*certificate

// readCertificates reads those of a Secret. What is none is left out, and so replaced.
func readCertificates(data map[string][]byte) certificates {
	var cs certificates
	for name, cert := range data {
		if id, ok := strings.CutSuffix(name, ".crt"); ok {
			if c, err := readCertificate(cert, data[id+".key"]); err == nil {
				cs = append(cs, c)
			}
		}
	}
	slices.SortFunc(cs, func(a, b *certificate) int { return cmp.Or(a.made.Compare(b.made), bytes.Compare(a.cert, b.cert)) })
	return cs
}

// data is what readCertificates reads.
func (cs certificates) data() map[string][]byte {
	data := map[string][]byte{}
	for _, c := range cs {
		id := fmt.Sprintf("%x", c.tls.Leaf.SerialNumber)
		data[id+".crt"], data[id+".key"] = c.cert, c.key
	}
	return data
}

// renewed drops those that have ended, and adds a new one when that is due.
func (cs certificates) renewed(terms Terms, namespace string) (certificates, error) {
	now := time.Now()
	left := slices.DeleteFunc(slices.Clone(cs), func(c *certificate) bool { return !now.Before(c.ends) })
	if len(left) > 0 && now.Before(left[len(left)-1].ends.Add(-terms.Renew)) {
		return left, nil
	}
	c, err := newCertificate(terms, namespace)
	if err != nil {
		return nil, fmt.Errorf("issuing the webhook certificate: %w", err)
	}
	return append(left, c), nil
}

// served is the one that clients are shown: the newest of those that have been trusted
// for long enough, else the oldest. nil: there is none.
func (cs certificates) served(terms Terms) *certificate {
	now := time.Now()
	for _, c := range slices.Backward(cs) {
		if !now.Before(c.made.Add(terms.Trusted)) && now.Before(c.ends) {
			return c
		}
	}
	if len(cs) == 0 {
		return nil
	}
	return cs[0]
}

// bundle are those that API servers trust, in PEM.
func (cs certificates) bundle() []byte {
	var all []byte
	for _, c := range cs {
		all = append(all, c.cert...)
	}
	return all
}
