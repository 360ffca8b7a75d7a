package claimant

import (
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

func TestCaller_SameOrDifferent(t *testing.T) {
	caller := func(user, declared, origin string) Caller {
		return Caller{Attribution: v1alpha1.Attribution{User: user, DeclaredUser: declared}, origin: origin}
	}
	for name, c := range map[string]struct {
		me, holder Caller
		want       bool
	}{
		"host name changed":           {caller("admin", "anna@home", "home-1"), caller("admin", "anna@office", "home-1"), true},
		"own credentials elsewhere":   {caller("anna@example.com", "anna@desktop", "home-2"), caller("anna@example.com", "anna@laptop", "home-1"), true},
		"hold of version 0.4.0":       {caller("admin", "anna@home", "home-1"), caller("admin", "anna@home", ""), true},
		"other credentials":           {caller("bob", "root@vm", "home-1"), caller("anna", "root@vm", "home-1"), false},
		"borrowed kubeconfig":         {caller("anna", "bob@desktop", "home-2"), caller("anna", "anna@laptop", "home-1"), false},
		"shared kubeconfig and login": {caller("admin", "admin@a", "home-2"), caller("admin", "admin@b", "home-1"), false},
		"shared kubeconfig and home":  {caller("admin", "bob@vm", "home-1"), caller("admin", "anna@vm", "home-1"), false},
		"pods without a home":         {caller("system:serviceaccount:a:b", "root@pod-1", ""), caller("system:serviceaccount:a:b", "root@pod-2", ""), false},
		"same pipeline run":           {caller("ci", "anna", "run-1"), caller("ci", "anna", "run-1"), true},
		"other pipeline run":          {caller("ci", "anna", "run-2"), caller("ci", "anna", "run-1"), false},
		"own pipeline":                {caller("anna", "anna@laptop", "home-1"), caller("anna", "anna@example.com", "run-1"), false},
	} {
		if got := c.me.is(c.holder); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
