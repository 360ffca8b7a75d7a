package clients

import "testing"

// A block ends although freezegun has frozen the date. Django imports a view on its first request, so the client can
// also be imported while the date is frozen.
func TestPython_FrozenDate(t *testing.T) {
	t.Parallel()
	requireProgram(t, pythonWithLibraries)
	for name, imports := range map[string]string{"ImportedBefore": "import distlock, freezegun", "ImportedWhileFrozen": "import freezegun"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &scene{T: t}
			s.startTestAgent()
			out := run(t, "", s.environment(), pythonWithLibraries, "-B", "-c", imports+`
for date in ["2024-01-01", "2100-01-01"]:
    with freezegun.freeze_time(date):
        import distlock
        with distlock.hold("ledger", wait=2) as hold:
            print("lost" if hold.lost.wait(0.5) else "held")  # meanwhile, the client's thread checks the hold`)
			if out != "held\nheld\n" {
				t.Errorf("printed %q", out)
			}
		})
	}
}
