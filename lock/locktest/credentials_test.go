package locktest_test

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// signIn is an authentication provider that can block, and then ignores the request's context.
type signIn struct {
	rest.AuthProviderConfigPersister
	slow atomic.Bool
	done chan struct{}
}

func (p *signIn) Login() error { return nil }

func (p *signIn) WrapTransport(next http.RoundTripper) http.RoundTripper {
	return network(func(req *http.Request) (*http.Response, error) {
		if p.slow.Load() {
			<-p.done
		}
		return next.RoundTrip(req)
	})
}

// registerSignIn registers a provider that is its own persister, so that each test can pass an instance.
var registerSignIn = sync.OnceValue(func() error {
	return rest.RegisterAuthProviderPlugin("sign-in", func(_ string, _ map[string]string, p rest.AuthProviderConfigPersister) (rest.AuthProvider, error) {
		return p.(*signIn), nil
	})
})

// Every call returns at its deadline while a credential plugin is blocking, and names the plugin.
func TestCredentials_PluginBlocks(t *testing.T) {
	fixture.Must(t, registerSignIn())
	simulate(t, "provider", func(t *testing.T, s *locktest.Server) {
		plugin, config := &signIn{done: make(chan struct{})}, s.Config()
		config.AuthProvider, config.AuthConfigPersister = &clientcmdapi.AuthProviderConfig{Name: "sign-in"}, plugin
		c, err := lock.NewClient(config, lock.Namespace("default"))
		fixture.Must(t, err)
		h := acquireEach(t, c, []string{"a"})[0]
		plugin.slow.Store(true)
		time.AfterFunc(time.Minute, func() { close(plugin.done) })
		for _, call := range []func(context.Context) error{func(ctx context.Context) error { return c.Do(ctx, "b", nothing) }, h.Check, h.Release, c.Close} {
			wantUnavailable(t, time.Second, func(ctx context.Context) error {
				err := call(ctx)
				if err == nil || !strings.Contains(err.Error(), `credential plugin "sign-in"`) {
					t.Errorf("got %v", err)
				}
				return err
			})
		}
		<-plugin.done
	})
}

// The same holds for an exec plugin, and the client works once that has returned.
func TestCredentials_ExecPluginBlocks(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the plugin is a shell script")
	}
	signedIn := filepath.Join(t.TempDir(), "signed-in")
	config := locktest.New(t, "a").Config()
	cluster := config.Transport
	config.Transport, config.WrapTransport = nil, func(http.RoundTripper) http.RoundTripper { return cluster }
	config.ExecProvider = &clientcmdapi.ExecConfig{
		APIVersion: "client.authentication.k8s.io/v1", InteractiveMode: clientcmdapi.NeverExecInteractiveMode, Command: "sh",
		Args: []string{"-c", `for _ in $(seq 600); do [ -e "$0" ] || sleep 0.1; done
			echo '{"apiVersion":"client.authentication.k8s.io/v1","kind":"ExecCredential","status":{"token":"x"}}'`, signedIn},
	}
	c, err := lock.NewClient(config, lock.Namespace("default"))
	fixture.Must(t, err)
	for err == nil || !strings.Contains(err.Error(), `credential plugin "sh"`) { // a call can time out before it starts the plugin
		if err = c.Do(within(t, 200*time.Millisecond), "a", nothing); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v", err)
		}
	}
	fixture.Must(t, os.WriteFile(signedIn, nil, 0o600))
	fixture.Must(t, errors.Join(c.Do(t.Context(), "a", nothing), c.Close(t.Context())))
}
