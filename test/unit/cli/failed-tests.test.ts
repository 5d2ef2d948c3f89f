/** Parsing the names and errors of failed tests from the output of common test runners. */
import test from 'ava';
import { failedTests, lastLines, reasonOf } from '../../../lib/testing/try/failed-tests.ts';

const outputs: Readonly<Record<string, [output: string, ...names: string[]]>> = {
  Vitest: [
    ` ❯ test/a.test.ts (2 tests | 1 failed) 121ms
   × carts > shows a book 31ms
     → expected undefined to be 'a'
\u001b[41m\u001b[1m FAIL \u001b[22m\u001b[49m test/a.test.ts > carts > shows a book
AssertionError: expected undefined to be 'a'`,
    'test/a.test.ts > carts > shows a book',
  ],
  'Vitest, with a file that cannot be loaded': [
    ` FAIL  test/a.test.ts [ test/a.test.ts ]
Error: Cannot find package 'shop'`,
    'test/a.test.ts',
  ],
  Jest: [
    `FAIL js/a.test.js
  carts
    ✕ shows a book (42 ms)
    ✓ is consistent (123 ms)
  ● carts › shows a book
    expect(received).toBe(expected)
Tests:       1 failed, 1 passed, 2 total`,
    'carts › shows a book',
  ],
  'node:test': [
    `▶ carts
  ✖ shows a book (39.185138ms)
  ✔ is consistent (26.653041ms)
✖ carts (114.345529ms)
✖ another (1.5ms)
ℹ fail 1
✖ failing tests:
test at node.test.mjs:3:27
✖ shows a book (39.185138ms)
✖ another (1.5ms)`,
    'shows a book',
    'another',
  ],
  TAP: [
    `# Subtest: carts
    # Subtest: shows a book
    not ok 1 - shows a book
      ---
      duration_ms: 36.1
    ok 2 - is consistent
not ok 1 - carts
ok 2 - other
not ok 3 - later # TODO`,
    'shows a book',
  ],
  AVA: ['  ✔ a\n  ✘ [fail]: carts › shows a book\n  ─\n  1 test failed', 'carts › shows a book'],
  Mocha: [
    `  carts
    1) shows a book
    ✔ is consistent
  1 failing
  1) carts
       shows a book:`,
    'shows a book',
  ],
  pytest: [
    `py/test_cart.py F.F  [100%]
FAILED py/test_cart.py::TestCart::test_id[c d] - AssertionError: assert None
ERROR py/test_cart.py::test_plain - KeyError`,
    'py/test_cart.py::TestCart::test_id[c d]',
    'py/test_cart.py::test_plain',
  ],
  unittest: [
    'FAIL: test_shows (__main__.CartTest.test_shows)',
    'test_shows (__main__.CartTest.test_shows)',
  ],
  Go: [
    `--- FAIL: TestCart (0.01s)
    --- FAIL: TestCart/shows_a_book (0.01s)
        cart_test.go:12: lost
--- FAIL: TestCarts (0.00s)
FAIL`,
    'TestCart/shows_a_book',
    'TestCarts',
  ],
  Cargo: ['test cart::shows ... FAILED\ntest cart::other ... ok', 'cart::shows'],
};

for (const [runner, [output, ...names]] of Object.entries(outputs)) {
  test(`the failed tests are found in the output of ${runner}`, (t) => {
    t.deepEqual(failedTests(output), names);
    t.deepEqual(failedTests(output.replaceAll('\n', '\r\n')), names);
  });
}

test('a failed test file is reported only if no failed test is named', (t) => {
  t.deepEqual(failedTests('✖ /tests/a.test.js (5ms)'), ['/tests/a.test.js']);
});

test('the last lines are used if the output names no failed test', (t) => {
  t.deepEqual(failedTests('all is lost\n'), []);
  t.deepEqual(lastLines('a\n\n\u001b[31mb\u001b[0m\r\nc\n\n', 2), ['b', 'c']);
  t.deepEqual(lastLines('a'.repeat(1000), 1), [`${'a'.repeat(200)}…`]);
});

test('only the message is extracted from an error with a stack trace', (t) => {
  const output = `Starting
Error: connect ECONNREFUSED 127.0.0.1:8000
    at TCPConnectWrap.afterConnect (node:net:2021:16) {
  code: 'ECONNREFUSED',
  port: 8000
}

Node.js v24.21.0`;
  t.deepEqual(lastLines(output, 2), ['Error: connect ECONNREFUSED 127.0.0.1:8000']);
});

test('the text of a failure ends at the summary of the runner', (t) => {
  const vitest = ` FAIL  a.test.ts > saves all
AssertionError: expected 1 to be 2
 ❯ a.test.ts:9:2
⎯⎯⎯⎯⎯⎯⎯[1/1]⎯

 Test Files  1 failed (1)
      Tests  1 failed (1)
   Start at  09:00:00`;
  const { error, text } = reasonOf(vitest, 'a.test.ts > saves all');
  t.is(error, 'AssertionError: expected 1 to be 2');
  t.is(text, 'AssertionError: expected 1 to be 2\n ❯ a.test.ts:9:2');
});

test('the differing values are extracted from a Jest diff', (t) => {
  const jest = `  ● saves all

    expect(received).toEqual(expected) // deep equality

    - Expected  - 1
    + Received  + 0

      Array [
    -   "Emma",
      ]

      at Object.toEqual (a.test.js:4:5)`;
  t.is(reasonOf(jest, 'saves all').error, 'Different: - "Emma",');
});

test('errors are read from the TAP output that node:test prints on Node.js 22', (t) => {
  const tap = `
not ok 1 - cart\\#add
  ---
  failureType: 'testCodeFailure'
  error: |-
    Expected values to be strictly equal:

    2 !== 1

  code: 'ERR_ASSERTION'
  name: 'AssertionError'
  stack: |-
    TestContext.<anonymous> (file:///shop/a.test.mjs:2:23)
  ...
not ok 2 - plain
  ---
  error: 'sold out'
  ...
    not ok 1 - nested
      ---
      error: "it's canceled"
      name: 'TransactionCanceledException'
      ...
`;
  t.deepEqual(
    failedTests(tap).map((name) => [name, reasonOf(tap, name).error]),
    [
      ['cart#add', 'AssertionError: 2 !== 1'],
      ['plain', 'Error: sold out'],
      ['nested', "TransactionCanceledException: it's canceled"],
    ],
  );
});
