/** The search that decides which faults each run injects, and isolates those that fail tests. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { CauseSearch, RUN_COUNT, type SearchedRun } from '../../../lib/testing/try/cause-search.ts';
import { recordedNamesOf } from '../../../lib/testing/try/test-names.ts';
import { keyOf, type Suspect, SuspectSet } from '../../../lib/testing/try/trial/suspects.ts';
import type { RecordedRequest } from '../../../lib/testing/try/trial/trial.ts';
import '../../helpers/runner/same-cases.ts';

const suspectAt = (line: number): Suspect => ({
  fault: 'lostAnswers',
  request: 'PutItem carts',
  place: `cart.ts:${line}`,
});

function requestAt(line: number, name: string, isFaulty: boolean): RecordedRequest {
  const { request, place } = suspectAt(line);
  const origin = { place, places: [place], chain: [place], isByTest: false };
  const met = isFaulty ? { lostAnswers: 1 } : {};
  return { ...origin, request, test: name, file: `${name}.ts`, count: 1, met, timeMs: line };
}

interface Suite {
  /** For each test, the lines at which a fault ends it. Every test sends requests from ten lines. */
  readonly bugs: Readonly<Record<string, readonly number[]>>;
  /** True if the requests do not name their tests. */
  readonly isBlind?: boolean;
  /** The lines whose bugs the requests prove. */
  readonly proven?: readonly number[];
  readonly isFlaky?: (runCount: number) => boolean;
}

function search({ bugs, isBlind = false, proven = [], isFlaky = () => false }: Suite) {
  const lines = Array.from({ length: 10 }, (_, line) => line);
  const tests = Object.keys(bugs);
  const nameOf = (name: string) => (isBlind ? '' : name);
  const found = new CauseSearch<SearchedRun>(
    tests.flatMap((name) => lines.map((line) => requestAt(line, nameOf(name), true))),
  );
  let runCount = 0;
  for (let round = found.next(); round !== null && runCount < 200; round = found.next()) {
    runCount++;
    const [only, except] = [round.only && new SuspectSet(round.only), new SuspectSet(round.except)];
    const asked: RecordedRequest[] = [];
    const fails = (name: string) =>
      lines.some((line) => {
        const suspect = { ...suspectAt(line), test: nameOf(name) };
        const isFaulty = (only?.has(suspect) ?? true) && !except.has(suspect);
        asked.push(requestAt(line, nameOf(name), isFaulty));
        return isFaulty && bugs[name]!.includes(line);
      });
    const failed = tests.filter((name) => fails(name) || isFlaky(runCount));
    const keys = new Set(proven.map((line) => keyOf(suspectAt(line))));
    found.record({ run: { asked }, failed, proven: keys, isConclusive: () => false });
  }
  const causes = [...found.causes.values()].filter(({ isConfirmed }) => isConfirmed);
  return { causes, runCount, unexplained: found.unexplained };
}

for (const isBlind of [false, true]) {
  testProp(
    `ringlet try finds every call site where a fault fails a test${isBlind ? ', although no request names its test' : ''}`,
    [fc.array(fc.uniqueArray(fc.nat(9), { maxLength: 3 }), { minLength: 1, maxLength: 6 })],
    (t, lines) => {
      const bugs = Object.fromEntries(lines.map((own, index) => [`test ${index} end`, own]));
      const { causes, unexplained } = search({ bugs, isBlind });
      t.deepEqual(
        causes.map(({ suspect }) => suspect.place).toSorted(),
        [...new Set(lines.flat())].map((line) => `cart.ts:${line}`).toSorted(),
      );
      t.deepEqual(unexplained, []);
      for (const { withFault, without } of causes) {
        t.true(withFault.runs >= RUN_COUNT && without.runs >= RUN_COUNT);
        t.deepEqual([withFault.failed, without.failed], [withFault.runs, 0]);
      }
    },
    { seed: 4711, numRuns: 200 },
  );
}

test('ringlet try confirms a bug that fails all tests in three runs', (t) => {
  const bugs = Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`test ${at} end`, [9]]));
  t.is(search({ bugs }).runCount, 3);
});

test('ringlet try skips confirmation runs for a bug that the request log already proves', (t) => {
  const { runCount, unexplained } = search({ bugs: { a: [0] }, proven: [0] });
  // The second run tries the faults that the failure has hidden.
  t.deepEqual([runCount, unexplained], [2, []]);
});

test('ringlet try blames no call site for a test that fails only once or in every run', (t) => {
  for (const isFlaky of [(count: number) => count === 1, () => true]) {
    const { causes, unexplained } = search({ bugs: { a: [] }, isFlaky });
    t.deepEqual([causes, unexplained], [[], ['a']]);
  }
});

test('a request is matched to the test name that its runner prints', (t) => {
  const recorded = ['', 'carts', 'carts shows a book', 'carts shows a book twice'];
  for (const name of [
    'test/a.test.ts > carts > shows a book',
    'carts › shows a book',
    'shows a book',
  ]) {
    t.deepEqual(recordedNamesOf(name, recorded), ['carts shows a book'], name);
  }
  t.deepEqual(
    recordedNamesOf('carts › other', recorded),
    ['carts'],
    'an unrecorded test matches the setup requests of its suite',
  );
});
