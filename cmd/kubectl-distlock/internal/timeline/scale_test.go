package timeline

import (
	"fmt"
	"io"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// BenchmarkBuild_FinishedJobs prints the same 150 minutes of a lock that has had one Job per minute. The Jobs are in the order
// of their names, as in a list. The time per Job should not grow with their number.
func BenchmarkBuild_FinishedJobs(b *testing.B) {
	for _, jobs := range []int{2_000, 10_000, 20_000, 100_000} {
		b.Run(fmt.Sprint(jobs), func(b *testing.B) {
			in := inputs{Lock: lock(int64(jobs))}
			for i := range jobs {
				turn := 1 + i*7919%jobs // the factor is a prime, so each turn occurs once
				in.Jobs = append(in.Jobs, job(fmt.Sprint("job-", i), int64(turn), turn, turn, turn+1))
			}
			for b.Loop() {
				fixture.Must(b, build(in, at(jobs-150).Time, at(jobs+2).Time).Text(io.Discard))
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*jobs), "µs/Job")
		})
	}
}
