// hack/lint-clients.sh compiles this with each module setting that TypeScript projects use.
import { Busy, hold, type Hold } from "distlock";

export function book(within: Hold | null): Promise<bigint | undefined> {
  return hold("ledger", { reentrant: true, within }, () => hold("other", ({ token }) => token)).catch((error: unknown) => {
    if (error instanceof Busy) return undefined;
    throw error;
  });
}
