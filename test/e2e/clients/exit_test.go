package clients

import (
	"slices"
	"strconv"
	"strings"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// playExits shows that an exit inside a block records no work, and that its code 0 hides neither that nor a loss. Any
// other exit is unchanged. Java can neither read nor change the code, so it only reports the problem.
func playExits(s *scene) {
	s.startTestAgent()
	isJava := s.driver[0] == "java"
	withMessages := slices.Concat([]string{"sh", "-c", `exec "$@" 2>&1`, "sh"}, s.driver)
	for _, c := range []struct {
		name, options string
		lost          bool
		code, want    int
		says          string
	}{
		{name: "healthy hold"},
		{name: "run-once work", options: " once=work", want: 1, says: "recorded"},
		{name: "lost hold", lost: true, want: 1, says: "the lock was lost"},
		{name: "own failure", options: " once=work", code: 3, want: 3},
	} {
		p := start(s.T, withMessages, s.environment()...)
		p.do("hold ledger"+c.options, "held")
		if c.lost {
			s.expire("ledger", "")
			p.do("await-loss", "notified")
		}
		p.send("exit " + strconv.Itoa(c.code))
		code, said := p.awaitExit()
		if isJava {
			c.want = c.code
		}
		wantsSilence := c.says == "" && (c.code == 0 || !isJava)
		if code != c.want || !strings.Contains(said, c.says) || wantsSilence && said != "" {
			s.Errorf("%s: exited with code %d and printed %q, want %d and %q", c.name, code, said, c.want, c.says)
		}
	}
	p := start(s.T, withMessages, s.environment()...)
	p.do("hold ledger once=work", "held")
	p.do("end", "ok")
	p.do("hold ledger once=work", "AlreadyDone")
	fixture.Must(s, p.input.Close())
	if code, said := p.awaitExit(); code != 0 || said != "" {
		s.Errorf("after its block, the program exited with code %d and printed %q", code, said)
	}
}
