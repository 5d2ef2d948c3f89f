/** Identifies the tests that fail without faults, and decides whether enough others remain. */
import { passedCountOf } from './failed-tests.ts';
import type { Run } from './run.ts';
import { recordedNamesOf } from './test-names.ts';

/** Returns the recorded names of the tests that have sent requests and failed. */
export function brokenTestsOf({ asked, failed }: Run): Set<string> {
  const names = [...new Set(asked.map(({ test }) => test))];
  return new Set(failed.flatMap((test) => recordedNamesOf(test, names)));
}

/** True if more tests failed than passed, either of all tests or of those that sent requests. */
export function isMostlyBroken(run: Run): boolean {
  const brokenCount = brokenTestsOf(run).size;
  const usableCount = new Set(run.asked.map(({ test }) => test).filter(Boolean)).size - brokenCount;
  const passedCount = Math.max(usableCount, passedCountOf(run.output));
  return brokenCount > usableCount || run.failed.length > passedCount;
}
