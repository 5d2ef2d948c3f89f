/**
 * The search that isolates the faults that make tests fail, by rerunning them with subsets of the
 * faults.
 */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import {
  CauseSearch,
  isPartOf,
  isSameTest,
  RUN_COUNT,
  WHOLE_RUN,
  wasOnlyFault,
} from '../../../lib/try/cause-search.ts';
import { keyOf, type RecordedRequest, type Suspect } from '../../../lib/try/trial/trial.ts';
import '../../helpers/runner/same-cases.ts';

const askedIn = (name: string, suspects: readonly Suspect[]): RecordedRequest[] =>
  suspects.map(({ fault, request, place }, index) => ({
    request,
    place,
    places: [place],
    isByTest: false,
    isKnown: true,
    test: name,
    file: 'a.test.ts',
    count: 1,
    met: { [fault]: 1 },
    about: '',
    timeMs: index,
  }));

const suspectAt = (line: number): Suspect => ({
  fault: 'lostAnswers',
  request: 'PutItem carts',
  place: `cart.ts:${line}`,
});

/** Runs tests that fail if they meet one of their bugs. */
function search(
  bugs: Readonly<Record<string, readonly number[]>>,
  lineCount: number,
  isBlind: boolean,
) {
  const tests = Object.keys(bugs);
  const lines = Array.from({ length: lineCount }, (_, line) => suspectAt(line));
  const asked = tests.flatMap((name) => askedIn(isBlind ? '' : name, lines));
  const found = new CauseSearch(tests, asked, [], () => false);
  let stepCount = 0;
  for (let rounds = found.next(); rounds !== null; rounds = found.next()) {
    stepCount++;
    found.record(
      rounds.map(({ only }) => {
        const isMet = (name: string, line: number) =>
          only.some(
            (one) => (one.test === name || isBlind) && keyOf(one) === keyOf(suspectAt(line)),
          );
        return new Set(tests.filter((name) => bugs[name]!.some((line) => isMet(name, line))));
      }),
    );
  }
  return { causes: found.causes, stepCount };
}

for (const isBlind of [false, true]) {
  const what = isBlind ? 'although no request tells its test' : 'each in its tests';
  testProp(
    `all causes are found, ${what}`,
    [
      fc.array(fc.uniqueArray(fc.nat(9), { minLength: 1, maxLength: 3 }), {
        minLength: 1,
        maxLength: 5,
      }),
    ],
    (t, lines) => {
      const bugs = Object.fromEntries(lines.map((own, index) => [`test ${index} end`, own]));
      const { causes } = search(bugs, 10, isBlind);
      const found = causes.map(({ suspect, tests }) => [suspect.place, tests.toSorted()]);
      const expected = [...new Set(lines.flat())].map((line) => [
        `cart.ts:${line}`,
        Object.keys(bugs).filter((name) => bugs[name]!.includes(line)),
      ]);
      t.deepEqual(found.toSorted(), expected.toSorted());
      for (const { withFault, without } of causes) {
        t.true(withFault.runs >= RUN_COUNT && without.runs >= RUN_COUNT);
        t.deepEqual([withFault.failed, without.failed], [withFault.runs, 0]);
      }
    },
    { seed: 4711, numRuns: 100 },
  );
}

test('the cause of a test with one bug is confirmed in two steps, however many other tests fail', (t) => {
  const bugs = Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`test ${at} end`, [9]]));
  // The request that came last is the likeliest.
  t.is(search(bugs, 10, false).stepCount, 2);
});

test('no cause is confirmed for a flaky test', (t) => {
  const found = new CauseSearch(['a'], askedIn('a', [suspectAt(1), suspectAt(2)]), [], () => false);
  for (let rounds = found.next(); rounds !== null; rounds = found.next()) {
    found.record(rounds.map(() => new Set()));
  }
  t.deepEqual(found.causes, []);
});

test('a request is matched to the test name that its runner prints', (t) => {
  const printed = {
    Vitest: 'test/a.test.ts > carts > shows a book',
    Jest: 'carts › shows a book',
    Mocha: 'shows a book',
    pytest: 'py/test_cart.py::TestCart::test_id[c d]',
  };
  for (const name of [printed.Vitest, printed.Jest, printed.Mocha]) {
    t.true(isSameTest('carts shows a book', name), name);
    t.false(isSameTest('carts shows a bookshelf', name), name);
    t.true(isPartOf('', name), 'what comes before all tests belongs to each');
  }
  t.true(isSameTest(printed.pytest, printed.pytest));
  t.true(isPartOf('carts', printed.Jest), 'a group prepares its tests');
  t.false(isSameTest('carts', printed.Jest));
});

test('a fault at one call site counts as a single fault even if it affects several tables', (t) => {
  const [first, other] = [suspectAt(1), suspectAt(2)];
  const asked = askedIn('saves', [first, { ...first, request: 'PutItem orders' }]);
  const cause = { suspect: first, tests: ['saves'] };
  t.true(wasOnlyFault([...asked, ...askedIn('loads', [other])], cause));
  t.false(wasOnlyFault([...asked, ...askedIn('saves', [other])], cause));
  t.false(wasOnlyFault(asked, { ...cause, suspect: other }));
  t.true(wasOnlyFault(asked, { ...cause, tests: [WHOLE_RUN] }));
});
