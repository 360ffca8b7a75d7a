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

// Terms are the lifetimes of the webhook's certificates.
//
// Each certificate has its own authority. So that no request fails during a rotation, API servers trust a new
// certificate before it is served, and trust the old one until it expires.
type Terms struct {
	// Valid is the lifetime of a certificate.
	Valid time.Duration
	// Renew is how long before the newest certificate expires its successor is created.
	Renew time.Duration
	// Trusted is how long a new certificate is trusted before it is served. All API servers and replicas must have
	// observed it by then.
	Trusted time.Duration
}

// defaultTerms has the default terms.
var defaultTerms = Terms{Valid: 365 * 24 * time.Hour, Renew: 90 * 24 * time.Hour, Trusted: time.Hour}

// skew is how far a certificate is backdated, for API servers whose clocks are behind.
const skew = time.Hour

// certificate is a serving certificate with its key.
type certificate struct {
	tls  tls.Certificate
	made time.Time
	ends time.Time
	cert []byte // PEM, including its authority
	key  []byte // PEM
}

// newCertificate creates a certificate for the webhook's Service, and for loopback, in case the controller runs next
// to the API server.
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

// certificates are the webhook's certificates, oldest first.
type certificates []*certificate

// readCertificates parses a Secret. It omits invalid entries, which are then replaced.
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

// data is the inverse of readCertificates.
func (cs certificates) data() map[string][]byte {
	data := map[string][]byte{}
	for _, c := range cs {
		id := fmt.Sprintf("%x", c.tls.Leaf.SerialNumber)
		data[id+".crt"] = c.cert
		data[id+".key"] = c.key
	}
	return data
}

// renewed drops the expired certificates, and adds a new one if that is due.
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

// served returns the newest certificate that has been trusted for long enough, or else the oldest. It returns nil if
// there is none.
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

// bundle returns the CA bundle, in PEM.
func (cs certificates) bundle() []byte {
	var all []byte
	for _, c := range cs {
		all = append(all, c.cert...)
	}
	return all
}
