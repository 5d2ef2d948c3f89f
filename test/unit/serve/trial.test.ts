/** Which requests get faults under `ringlet try`, and which writes a stale read may miss. */
import test from 'ava';
import type { Sender } from '../../../lib/emulators/sender.ts';
import { isInTest } from '../../../lib/testing/try/trial/origins.ts';
import { Trial, type TrialOptions } from '../../../lib/testing/try/trial/trial.ts';

const root = '/srv/tests/shop';
const options: TrialOptions = {
  root,
  ports: [8000],
  faults: ['lostAnswers', 'staleReads'],
  isRehearsal: false,
  wrappers: [],
  missesEarlierCalls: false,
  meetsTests: false,
  only: null,
  except: [],
  test: null,
  testCode: [],
};

const senderAt = (places: readonly string[], more = {}): Sender => ({
  invocation: null,
  caller: {
    places: places.map((place) => `${root}/${place}`),
    calledCount: 0,
    test: 'orders',
    file: `${root}/cart.test.ts`,
    call: '',
    ...more,
  },
});

test('test files are recognized by their paths', (t) => {
  const tests = [
    ...[
      'src/cart.test.ts',
      'src/cart.spec.js',
      '__tests__/a.js',
      'test/helpers/db.ts',
      'conftest.py',
    ],
    ...[
      'src/testutils/db.ts',
      'support/db.ts',
      'scripts/seed.ts',
      'e2e/a.ts',
      'cart_test.go',
      'tests/test_cart.py',
      'cart-e2e.test.tsx',
    ],
  ];
  for (const file of tests) t.true(isInTest(`${file}:3:1`), file);
  const programs = [
    ...[
      'src/cart.ts',
      'src/latest/cart.ts',
      'testimonials/list.ts',
      'src/setup.ts',
      'src/integration/stripe.ts',
      'src/business-unit.ts',
      'src/fixtures/league.ts',
      'src/contest.ts',
      'lib/tested.py',
    ],
  ];
  for (const file of programs) t.false(isInTest(`${file}:3:1`), file);
});

test('--test-code overrides the default test file patterns, and its last match wins', (t) => {
  const patterns = ['harness', '**/*.check.ts', '!scripts/**', '!harness/app.ts'];
  const files = [
    'harness/db.ts',
    'src/a.check.ts',
    'scripts/import.ts',
    'harness/app.ts',
    'harnessed.ts',
  ];
  t.deepEqual(
    files.map((file) => isInTest(`${file}:3`, patterns)),
    [true, true, false, false, false],
  );
});

test('requests from test code get no faults, unless there is no application code', (t) => {
  const byTest = senderAt(['cart.test.ts:7:3']);
  const byProgram = senderAt(['src/cart.ts:4:9', 'cart.test.ts:7:3']);
  const mayInject = (trial: Trial, sender: Sender | null) =>
    trial.begin('PutItem', 'carts {}', sender, 0).mayInject('lostAnswers');
  const trial = new Trial(options);
  t.deepEqual([mayInject(trial, byTest), mayInject(trial, byProgram)], [false, true]);
  t.true(mayInject(trial, null), 'a request from an unknown sender gets faults');
  const byTool = senderAt([], { test: '' });
  t.false(mayInject(new Trial(options), byTool), 'a setup tool gets no faults');
  t.true(mayInject(new Trial({ ...options, meetsTests: true }), byTest));
});

test('a request is attributed to the innermost call site that is not a wrapper', (t) => {
  const places = ['src/db.ts:2:1', 'src/cart.ts:4:9', 'cart.test.ts:7:3'];
  const trial = new Trial({ ...options, wrappers: ['src/db.ts:2'] });
  trial.begin('PutItem', 'carts {}', senderAt(places), 0);
  trial.begin('PutItem', 'carts {}', senderAt([]), 0);
  const { asked } = trial.report();
  t.deepEqual(trial.report().asked, [], 'each request is reported once');
  t.deepEqual(
    asked.map(({ place, count }) => [place, count]),
    [['src/cart.ts:4', 2]],
    'an SDK retry is attributed to the original call site',
  );
});

test('by default, an injected stale read misses only the writes of the same application call', (t) => {
  const trial = new Trial(options);
  const read = trial.begin('GetItem', 'a', senderAt(['src/a.ts:9:1', 'cart.test.ts:7:3']), 0);
  const writer = (place: string, more = {}) => senderAt(['src/a.ts:5:1', place], more);
  t.true(read.mayMiss(writer('cart.test.ts:7:3')));
  t.false(read.mayMiss(writer('cart.test.ts:6:3')), 'an earlier call');
  t.false(read.mayMiss(senderAt(['cart.test.ts:7:3'])), 'the test itself');
  t.false(read.mayMiss(null));
  const served = (call: string) => senderAt(['src/a.ts:5:1'], { call });
  const request = trial.begin('GetItem', 'a', served('1.2'), 0);
  t.deepEqual([request.mayMiss(served('1.2')), request.mayMiss(served('1.3'))], [true, false]);
  const all = new Trial({ ...options, missesEarlierCalls: true });
  t.true(all.begin('GetItem', 'a', served('1.2'), 0).mayMiss(served('1.3')));
});

test('the port of each test process has its own table namespace', (t) => {
  const { spaceOf } = new Trial(options);
  const usual = [
    'localhost:8000',
    '127.0.0.1:8000',
    'dynamodb:8000',
    'dynamodb.eu-west-1.amazonaws.com:',
  ];
  t.deepEqual(
    usual.map(spaceOf),
    usual.map(() => ''),
  );
  t.deepEqual(['localhost:8001', '[::1]:8002'].map(spaceOf), ['8001', '8002']);
});

test('faults are injected only into the selected requests', (t) => {
  const wanted = { request: 'PutItem carts', place: 'src/cart.ts:4', test: 'orders' } as const;
  const trial = new Trial({ ...options, only: [{ fault: 'lostAnswers', ...wanted }] });
  const may = (operation: string, place: string, fault: 'lostAnswers' | 'staleReads', more = {}) =>
    trial
      .begin(operation, 'carts {}', senderAt([place, 'a.test.ts:1:1'], more), 0)
      .mayInject(fault);
  t.true(may('PutItem', 'src/cart.ts:4:9', 'lostAnswers'));
  t.false(may('PutItem', 'src/cart.ts:4:9', 'staleReads'));
  t.false(may('PutItem', 'src/cart.ts:5:9', 'lostAnswers'));
  t.false(may('DeleteItem', 'src/cart.ts:4:9', 'lostAnswers'));
  t.false(may('PutItem', 'src/cart.ts:4:9', 'lostAnswers', { test: 'another' }));
});

test('ringlet try records at most 20,000 distinct kinds of request [slow]', (t) => {
  const trial = new Trial(options);
  for (let index = 0; index < 100_000; index++) {
    trial.begin('PutItem', `table${index} {}`, null, 0);
  }
  t.is(trial.report().asked.length, 20_000);
});
