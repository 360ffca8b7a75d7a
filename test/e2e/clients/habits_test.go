package clients

import (
	"strings"
	"testing"
)

// Common habits of a language neither let work run unnoticed without the lock, nor cause a misleading error.
func TestClients_LanguageHabits(t *testing.T) {
	for _, c := range []struct{ name, program, script, want string }{
		{name: "DecoratedCoroutine", program: "python3", want: "rejected", script: `
try:
    @distlock.hold("ledger")
    async def work():
        print("ran after the release")
    asyncio.run(work())
except TypeError:
    print("rejected")`},
		{name: "DiscardedContextManager", program: "python3", want: "held", script: `
hold = contextlib.ExitStack().enter_context(distlock.hold("ledger"))
gc.collect()
hold.check()
print("held")`},
		{name: "ReusedContextManager", program: "python3", want: "rejected", script: `
ledger = distlock.hold("ledger", reentrant=True)
with ledger as hold:
    try:
        with ledger:
            pass
    except distlock.Invalid:
        hold.check()
        print("rejected")`},
		{name: "SiblingOfFailedTask", program: "node", want: "canceled", script: `
await distlock.hold("ledger", {}, ({ signal }) => {
  signal.addEventListener("abort", () => console.log("canceled"));
  return Promise.all([Promise.reject(new Error("failed")), new Promise(() => {})]);
}).catch(() => {});`},
		{name: "NotANumber", program: "node", want: "Invalid,Invalid,Invalid", script: `
const outcome = (options) => distlock.hold("ledger", options, () => "ran").catch((error) => error.name);
const mistakes = [{ waitSeconds: NaN }, { waitSeconds: "1m" }, { leaseSeconds: NaN }];
console.log(String(await Promise.all(mistakes.map(outcome))));`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			requireProgram(t, c.program)
			command := map[string][]string{
				"python3": {"python3", "-B", "-c", "import asyncio, contextlib, gc, distlock" + c.script},
				"node":    {"node", "--input-type=module", "-e", `import * as distlock from "../../../clients/node/distlock.mjs";` + c.script},
			}[c.program]
			s := newScene(t, nil, endless)
			got := strings.TrimSpace(run(t, "", s.environment(), command...))
			if got != c.want {
				t.Errorf("printed %q, want %q", got, c.want)
			}
		})
	}
}
